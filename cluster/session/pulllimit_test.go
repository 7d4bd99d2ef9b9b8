package session

import (
	"errors"
	"reflect"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestTasksGetTheirPullLimit checks the restrictions on image pulls for a service that was rolled back from a
// revision deployed with a token to a revision deployed by an administrator.
func TestTasksGetTheirPullLimit(t *testing.T) {
	svc := &api.Service{Meta: api.Meta{ID: "s"}, Revision: "admin", PreviousRevision: "token", PreviousRequester: &api.Requester{GuardedImages: true}}
	port := swarm.PortConfig{Protocol: "tcp", PublishedPort: 5000, PublishMode: swarm.PortConfigPublishModeHost}
	svc.Endpoint.Ports = []swarm.PortConfig{port}
	registry := &api.Task{Meta: api.Meta{ID: "registry"}, ServiceID: "s", Revision: "admin", NodeID: "with registry"}
	registry.Status.State = swarm.TaskStateRunning
	registry.Status.PortStatus.Ports = []swarm.PortConfig{port}
	s := store.New()
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		err := errors.Join(tx.Put(svc), tx.Put(registry))
		for _, id := range []string{"admin", "token"} {
			r := &api.Revision{Meta: api.Meta{ID: id}, ServiceID: "s"}
			r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "localhost:5000/web"}
			err = errors.Join(err, tx.Put(r))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		task api.Task
		want *api.OutboundLimit
	}{
		"the administrator's": {api.Task{Revision: "admin"}, nil},
		"the token's":         {api.Task{Revision: "token", NodeID: "other"}, &api.OutboundLimit{}},
		"beside the registry": {api.Task{Revision: "token", NodeID: "with registry"}, &api.OutboundLimit{Ports: []uint16{5000}}},
		"a token's command":   {api.Task{Revision: "admin", OneOff: &api.OneOff{Kind: api.OneOffRun, GuardedImages: true}}, &api.OutboundLimit{}},
	} {
		tt.task.ServiceID = "s"
		if got := taskFrame(assignment(s.View(), &tt.task, tables{})).Task.PullLimit; !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}
