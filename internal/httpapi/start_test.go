package httpapi

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// TestRequestDuringStart checks that a manager that is still starting responds to a request once the manager
// is ready.
func TestRequestDuringStart(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	ready, control := h.node.Status(), h.node.Control()
	starting := ready
	starting.State = swarm.LocalNodeStatePending
	h.node.set(starting, nil)
	answered := make(chan int)
	go func() {
		status, _, _ := h.call("GET", "/services", "")
		answered <- status
	}()
	select {
	case status := <-answered:
		t.Fatalf("answered %d before the start was over", status)
	case <-time.After(5 * leaderPollInterval): // wait long enough to show that the manager does not respond yet
	}
	h.node.set(ready, control)
	if status := <-answered; status != 200 {
		t.Errorf("got %d", status)
	}
}

// TestInfoDuringStart checks that "docker info" says "active" right after a start, and does not keep the user of
// a node waiting that has been without its managers for long.
func TestInfoDuringStart(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	h.handler.(*server).leaderWait = time.Hour
	ready, control := h.node.Status(), h.node.Control()
	pending := ready
	pending.State, pending.StartedAt = swarm.LocalNodeStatePending, time.Now().Add(-2*startTime)
	h.node.set(pending, nil)
	if _, _, body := h.call("GET", "/info", ""); !strings.Contains(body, `"LocalNodeState":"pending"`) {
		t.Errorf("long after the start: %s", body)
	}

	pending.StartedAt = time.Now()
	h.node.set(pending, nil)
	answered := make(chan string, 1)
	go func() {
		_, _, body := h.call("GET", "/info", "")
		answered <- body
	}()
	select {
	case body := <-answered:
		t.Errorf("answered before the start was over: %s", body)
		return
	case <-time.After(5 * leaderPollInterval):
	}
	h.node.set(ready, control)
	if body := <-answered; !strings.Contains(body, `"LocalNodeState":"active"`) {
		t.Errorf("after the start: %s", body)
	}
}

// TestLeaveDuringDemotion checks that a manager that is asked to leave while it is being demoted leaves the
// swarm once it has become a worker.
func TestLeaveDuringDemotion(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	if status, _, body := h.call("POST", "/swarm/leave", ""); status != 503 || !strings.Contains(body, "last manager") {
		t.Fatalf("a manager that stays one: %d %s", status, body)
	}
	if err := h.node.store.Update(t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(h.node.Status().NodeID)
		n = api.Clone(n)
		n.Spec.Role = swarm.NodeRoleWorker
		return tx.Put(n)
	}); err != nil {
		t.Fatal(err)
	}
	answered := make(chan string)
	go func() {
		_, _, body := h.call("POST", "/swarm/leave", "")
		answered <- body
	}()
	select {
	case body := <-answered:
		t.Fatalf("answered before the demotion was over: %s", body)
	case <-time.After(5 * leaderPollInterval):
	}
	worker := h.node.Status()
	worker.ControlAvailable = false
	h.node.set(worker, nil)
	if body := <-answered; body != "" {
		t.Errorf("the worker could not leave: %s", body)
	}
}
