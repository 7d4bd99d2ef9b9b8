package session

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func taskOn(node string, desired, state swarm.TaskState) api.Task {
	return api.Task{NodeID: node, DesiredState: desired, Status: swarm.TaskStatus{State: state}, Networks: []api.Attachment{{NetworkID: "ingress"}}}
}

// storeWithTasks returns a store with the service "web", its tasks, and the nodes "up" and "down".
func storeWithTasks(t *testing.T, labels map[string]string, tasks ...api.Task) *store.Store {
	t.Helper()
	s := store.New()
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		web := &api.Service{Meta: api.Meta{ID: "web"}}
		web.Spec.Labels = labels
		up := &api.Node{Meta: api.Meta{ID: "up"}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
		down := &api.Node{Meta: api.Meta{ID: "down"}, Status: swarm.NodeStatus{State: swarm.NodeStateDown}}
		err := errors.Join(tx.Put(web), tx.Put(up), tx.Put(down))
		for i, task := range tasks {
			task.ID, task.ServiceID = fmt.Sprint("task", i), "web"
			err = errors.Join(err, tx.Put(&task))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRecovery(t *testing.T) {
	const ready, running, shutdown = swarm.TaskStateReady, swarm.TaskStateRunning, swarm.TaskStateShutdown
	serving := taskOn("up", running, running)
	outgoing := taskOn("up", shutdown, running)
	prepared := taskOn("up", ready, ready)
	lost := taskOn("down", running, running)
	unhealthy := serving
	unhealthy.Unhealthy = true
	noNode := taskOn("", running, swarm.TaskStatePending)
	noNode.Status.Err = "no suitable node"
	oneOff := prepared
	oneOff.OneOff = &api.OneOff{}
	backoff := func(d time.Duration) api.Task {
		task := taskOn("", ready, swarm.TaskStatePending)
		task.NotBefore = time.Now().Add(d)
		task.Status.Err = "restart waits until then"
		return task
	}
	resumableOn := func(node string) api.Task {
		task := taskOn(node, shutdown, running)
		task.Resumable = true
		return task
	}
	afterBackoff := taskOn("up", running, swarm.TaskStateStarting)
	afterBackoff.NotBefore = time.Now().Add(time.Minute)

	for name, c := range map[string]struct {
		tasks []api.Task
		want  api.Recovery
	}{
		"no tasks":                     {nil, api.RecoveryNone},
		"stopped":                      {[]api.Task{outgoing}, api.RecoveryNone},
		"another task serves":          {[]api.Task{prepared, serving}, api.RecoveryNone},
		"only a one-off task":          {[]api.Task{oneOff}, api.RecoveryNone},
		"long backoff":                 {[]api.Task{backoff(time.Minute)}, api.RecoveryNone},
		"short backoff":                {[]api.Task{backoff(5 * time.Second)}, api.RecoveryStarting},
		"start after a long backoff":   {[]api.Task{afterBackoff}, api.RecoveryStarting},
		"stop-first update":            {[]api.Task{outgoing, prepared}, api.RecoveryStarting},
		"room only after the old task": {[]api.Task{outgoing, noNode}, api.RecoveryStarting},
		"unhealthy":                    {[]api.Task{unhealthy}, api.RecoveryStarting},
		"host lost, with replacement":  {[]api.Task{lost, prepared}, api.RecoveryStarting},
		"host lost":                    {[]api.Task{lost}, api.RecoveryNodeSilent},
		"pinned to a lost host":        {[]api.Task{taskOn("down", shutdown, running), noNode}, api.RecoveryPossible},
		"global, on a lost host":       {[]api.Task{resumableOn("down")}, api.RecoveryNodeSilent},
		"about to resume":              {[]api.Task{resumableOn("up")}, api.RecoveryStarting},
		"crashed":                      {[]api.Task{taskOn("up", running, swarm.TaskStateFailed)}, api.RecoveryPossible},
		"unschedulable":                {[]api.Task{noNode}, api.RecoveryPossible},
	} {
		if got := recoveryOf("web", storeWithTasks(t, nil, c.tasks...).View()); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestRecoveryFollowsNodes checks that a service's endpoint changes when the node of a starting task goes
// down, but only if the service has reverse proxy routes.
func TestRecoveryFollowsNodes(t *testing.T) {
	for _, labels := range []map[string]string{nil, {api.HTTPLabel: "web.test"}} {
		s := storeWithTasks(t, labels, taskOn("up", swarm.TaskStateRunning, swarm.TaskStateStarting))
		noRemote := func(*api.Task) *item { return nil }
		before, _, _ := endpoints{}.refresh(s.View(), nil, true, noRemote)
		old, _ := s.View().Nodes.Get("up")
		down := api.Clone(old)
		down.Status.State = swarm.NodeStateDown
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(down) }); err != nil {
			t.Fatal(err)
		}
		dirty := store.Dirty{Old: old}
		dirty.Kind, dirty.ID = api.KindNode, "up"
		after, _, _ := before.refresh(s.View(), []store.Dirty{dirty}, false, noRemote)
		head := after.get("web").head
		if routed := labels != nil; bytes.Contains(head, []byte(`"Recovery":"node-silent"`)) != routed {
			t.Errorf("with labels %v: %s", labels, head)
		}
	}
}
