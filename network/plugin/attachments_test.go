//go:build linux

package plugin

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// attachmentsOf returns the Attachments of a node that has the given state and cannot reach the managers.
func attachmentsOf(s *api.NodeState) *Attachments {
	return NewAttachments(AttachmentsConfig{State: func() *api.NodeState { return s }})
}

// TestWayOutOfATask checks that a task's default route is on its first network that is not internal. If all
// of its networks are internal, the task's route to the host is on its first network.
func TestWayOutOfATask(t *testing.T) {
	s := &api.NodeState{Networks: map[string]*api.Network{}, Tasks: map[string]*api.Assignment{}}
	for _, id := range []string{"shut", "shut2", "ingress", "front"} {
		s.Networks[id] = &api.Network{Meta: api.Meta{ID: id}}
		s.Networks[id].Spec.Internal = id == "shut" || id == "shut2"
	}
	addr := netip.MustParsePrefix("10.0.0.7/24") // the task has the same IP address on all networks
	for i, c := range []struct {
		networks []string
		want     string
	}{
		{[]string{"ingress", "front"}, "ingress"},
		{[]string{"front"}, "front"},
		{[]string{"shut", "front"}, "front"},
		{[]string{"shut", "shut2"}, "shut"},
	} {
		a := &api.Assignment{Task: &api.Task{}}
		for _, n := range c.networks {
			a.Task.Networks = append(a.Task.Networks, api.Attachment{NetworkID: n, Addr: addr})
		}
		s.Tasks = map[string]*api.Assignment{"t": a}
		m := attachmentsOf(s)
		for _, n := range c.networks {
			if yes, known := m.OwnsDefaultRoute(n, addr.Addr()); !known || yes != (n == c.want) {
				t.Errorf("case %d, %s: %v, known %v", i, n, yes, known)
			}
		}
		if _, known := m.OwnsDefaultRoute("front", netip.MustParseAddr("10.0.0.8")); known {
			t.Error("who is no task leaves as it likes")
		}
		if m.IsStandalone(c.networks[0], addr.Addr()) || !m.IsStandalone("front", netip.MustParseAddr("10.0.0.8")) {
			t.Error("who is a task and who is not")
		}
	}
	if _, known := attachmentsOf(nil).OwnsDefaultRoute("front", addr.Addr()); known {
		t.Error("known before the managers were heard")
	}
	if attachmentsOf(nil).IsStandalone("front", addr.Addr()) {
		t.Error("told from tasks before the managers were heard")
	}
}

// TestAskForATask checks that a request for the IP address of a running task is granted. A request for the IP
// address of an ended task is treated like a request from a standalone container.
func TestAskForATask(t *testing.T) {
	addr := netip.MustParsePrefix("10.0.0.7/24")
	for state, granted := range map[swarm.TaskState]bool{
		swarm.TaskStateAssigned: true, swarm.TaskStateRunning: true,
		swarm.TaskStateFailed: false, swarm.TaskStateShutdown: false, swarm.TaskStateOrphaned: false,
	} {
		task := &api.Task{Networks: []api.Attachment{{NetworkID: "front", Addr: addr}}}
		task.Status.State = state
		// The managers cannot be reached, as on a locked manager.
		m := attachmentsOf(&api.NodeState{Tasks: map[string]*api.Assignment{"t": {Task: task}}})
		if given, err := m.Request(t.Context(), "front", addr.Addr()); (err == nil) != granted {
			t.Errorf("a task that is %s: %v, %v", state, given, err)
		}
	}
	// On a small network, an IP address is reused quickly, even on the same node.
	over, runs := &api.Task{Networks: []api.Attachment{{NetworkID: "front", Addr: addr}}}, &api.Task{Networks: []api.Attachment{{NetworkID: "front", Addr: addr}}}
	over.Status.State, runs.Status.State = swarm.TaskStateFailed, swarm.TaskStatePreparing
	s := &api.NodeState{Tasks: map[string]*api.Assignment{"runs": {Task: runs}}}
	for i := range 20 {
		s.Tasks[fmt.Sprint("over", i)] = &api.Assignment{Task: over}
	}
	m := attachmentsOf(s)
	if given, err := m.Request(t.Context(), "front", addr.Addr()); err != nil || given != addr {
		t.Errorf("after tasks that had the same address: %v, %v", given, err)
	}
}
