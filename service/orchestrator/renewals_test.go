package orchestrator

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestLeaseWithoutEngine(t *testing.T) {
	const running, ready = swarm.TaskStateRunning, swarm.TaskStateReady
	for name, c := range map[string]struct {
		live                 []string
		desired, replacement swarm.TaskState
		want                 bool
	}{
		"nothing can take over":     {[]string{"old"}, running, swarm.TaskStatePreparing, true},
		"a replacement is prepared": {[]string{"old"}, running, ready, false},
		"the task must stop":        {[]string{"old"}, swarm.TaskStateShutdown, swarm.TaskStatePending, false},
		"the task has died":         {nil, running, swarm.TaskStatePending, false},
	} {
		n := &api.Node{Meta: api.Meta{ID: "n1"}, Status: swarm.NodeStatus{State: swarm.NodeStateDown}, LiveTasks: c.live}
		old := &api.Task{Meta: api.Meta{ID: "old"}, ServiceID: "s", NodeID: "n1", DesiredState: c.desired}
		next := &api.Task{Meta: api.Meta{ID: "next"}, ServiceID: "s", NodeID: "n2", DesiredState: ready}
		next.Status.State = c.replacement
		s := store.New()
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(next) }); err != nil {
			t.Fatal(err)
		}
		if got := mayRenew(s.View(), n, old); got != c.want {
			t.Errorf("%s: the lease is renewed: %v", name, got)
		}
	}
}
