package store

import (
	"bytes"
	"testing"
	"unsafe"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestTasksShareStrings checks that a stored task shares the memory of the ID strings that it refers to, both
// after a transaction and after a snapshot restore.
func TestTasksShareStrings(t *testing.T) {
	s := New()
	task := &api.Task{
		Meta: api.Meta{ID: "t1"}, ServiceID: "web", Revision: "web-1", NodeID: "n1", Home: "n1",
		DesiredState: "running", Networks: []api.Attachment{{NetworkID: "net", Aliases: []string{"www"}}},
	}
	r := &api.Revision{Meta: api.Meta{ID: "web-1"}, ServiceID: "web"}
	r.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "net", Aliases: []string{"www"}}}
	err := s.Update(t.Context(), func(tx *Tx) error {
		for _, o := range []api.Object{
			&api.Node{Meta: api.Meta{ID: "n1"}}, &api.Service{Meta: api.Meta{ID: "web"}}, r, &api.Network{Meta: api.Meta{ID: "net"}}, task,
		} {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	if _, err := s.View().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored := New()
	if err := restored.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
	for name, v := range map[string]*View{"applied": s.View(), "restored": restored.View()} {
		got, _ := v.Tasks.Get("t1")
		node, _ := v.Nodes.Get("n1")
		service, _ := v.Services.Get("web")
		revision, _ := v.Revisions.Get("web-1")
		for field, pair := range map[string][2]string{
			"ServiceID": {got.ServiceID, service.ID}, "Revision": {got.Revision, revision.ID},
			"NodeID": {got.NodeID, node.ID}, "Home": {got.Home, node.ID},
			"Aliases": {got.Networks[0].Aliases[0], revision.Spec.TaskTemplate.Networks[0].Aliases[0]},
		} {
			if pair[0] != pair[1] || unsafe.StringData(pair[0]) != unsafe.StringData(pair[1]) {
				t.Errorf("%s: %s %q is a copy of %q", name, field, pair[0], pair[1])
			}
		}
		if got.DesiredState != swarm.TaskStateRunning || got.Networks[0].NetworkID != "net" {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
