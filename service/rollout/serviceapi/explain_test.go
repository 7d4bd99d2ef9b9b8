package serviceapi_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestExplain(t *testing.T) {
	w := controltest.New(t)
	n, _ := w.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
	w.Put(n)
	s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==n2"}}
	}))
	const why = "no suitable node (constraint node.hostname==n2 not satisfied on 1 node)"
	waiting := &api.Task{Meta: api.Meta{ID: "t1"}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, DesiredState: swarm.TaskStateRunning}
	waiting.Status = swarm.TaskStatus{State: swarm.TaskStatePending, Err: why}
	runs := api.Clone(waiting)
	runs.ID, runs.Slot, runs.NodeID = "t2", 2, "node1"
	runs.Status = swarm.TaskStatus{State: swarm.TaskStateRunning}
	w.Put(waiting, runs)

	e, err := serviceapi.Explain(w.Control, "web")
	if err != nil || e.Running != 1 || len(e.Tasks) != 1 || e.Tasks[0].Name != "web.1" || e.Tasks[0].Why != why ||
		len(e.Nodes) != 1 || e.Nodes[0].Why != "constraint node.hostname==n2 not satisfied" || e.Nodes[0].Tasks != 1 {
		t.Errorf("%+v, %v", e, err)
	}
	const warning = "no node meets the constraint node.hostname==n2 now: service web gets no new task until one does; see 'shoal node ls' and 'shoal explain web'"
	if got := serviceapi.Warnings(t.Context(), w.Control, s.ID); len(got) != 1 || got[0] != warning {
		t.Errorf("warnings %q", got)
	}
	if got := serviceapi.Warnings(t.Context(), w.Control, "none"); got != nil {
		t.Errorf("warnings about no service: %q", got)
	}
	n = api.Clone(n)
	n.NoEngine, n.Status.Message = true, "Docker engine does not answer: connection refused"
	w.Put(n)
	if e, err := serviceapi.Explain(w.Control, "web"); err != nil || len(e.Nodes) != 1 || e.Nodes[0].Why != n.Status.Message {
		t.Errorf("without an engine: %+v, %v", e, err)
	}
	if e, err := serviceapi.Explain(w.Control, "t1"); err != nil || len(e.Tasks) != 1 || len(e.Nodes) != 1 {
		t.Errorf("a task: %+v, %v", e, err)
	}
	if e, err := serviceapi.Explain(w.Control, "t2"); err != nil || len(e.Nodes) != 0 || e.Tasks[0].Node != "n1" {
		t.Errorf("a task that runs: %+v, %v", e, err)
	}
	none := w.Create(controltest.Spec("none", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{MaxAttempts: new(uint64(1))}
	}))
	over := &api.Task{Meta: api.Meta{ID: "t3"}, ServiceID: none.ID, Revision: none.Revision, NodeID: "node1", Slot: 1, Attempts: 1, DesiredState: swarm.TaskStateRunning}
	over.Status = swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "it broke"}
	w.Put(over)
	if e, err := serviceapi.Explain(w.Control, "none"); err != nil || len(e.Tasks) != 1 || e.Tasks[0].Why != "it broke; not tried again: 1 attempt is allowed" {
		t.Errorf("used up: %+v, %v", e, err)
	}
	often := w.Create(controltest.Spec("often", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{MaxAttempts: new(uint64(1)), Window: new(time.Hour)}
	}))
	limited := api.Clone(over) // This task ran long enough to reset the failure count.
	limited.ID, limited.ServiceID, limited.Revision, limited.Attempts = "t4", often.ID, often.Revision, 0
	limited.Status.Timestamp, limited.Restarts = time.Now(), &[]time.Time{time.Now().Add(-time.Minute)}
	w.Put(limited)
	if e, err := serviceapi.Explain(w.Control, "often"); err != nil || len(e.Tasks) != 1 || e.Tasks[0].Why != "it broke; not tried again: restarts are limited to 1 within 1h0m0s" {
		t.Errorf("used up within the window: %+v, %v", e, err)
	}
	_, err = serviceapi.Explain(w.Control, "nothing")
	controltest.WantError(t, err, errdefs.IsNotFound, "no service or task nothing")
	w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Labels = api.SetStopped(s.Labels, true) })
	if e, err = serviceapi.Explain(w.Control, "web"); err != nil || len(e.Notes) != 1 || e.Notes[0] != "the service is stopped: 'shoal service start web' starts it" {
		t.Errorf("stopped: %+v, %v", e, err)
	}
}

// TestExplainDuringRestore checks that the user is not advised to start a service whose data is being replaced.
func TestExplainDuringRestore(t *testing.T) {
	w := controltest.New(t)
	s := api.Clone(w.Create(controltest.Spec("shop_db")))
	s.Spec.Labels = api.SetStopped(map[string]string{api.StackLabel: "shop", api.RestoringDataLabel: "true"}, true)
	w.Put(s)

	e, err := serviceapi.Explain(w.Control, "shop_db")
	want := []string{"the service is stopped for a restore of its data: see 'shoal stack watch shop'"}
	if err != nil || !slices.Equal(e.Notes, want) {
		t.Errorf("got the notes %q and the error %v, want %q", e.Notes, err, want)
	}
}

// TestExplainMissingRuntime checks that when no node has the requested container runtime, the explanation
// says how to fix the problem.
func TestExplainMissingRuntime(t *testing.T) {
	w := controltest.New(t)
	n, _ := w.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
	n.Description.Engine.Plugins = []swarm.PluginDescription{{Type: api.RuntimePlugin, Name: "runsc"}}
	w.Put(n)
	const advice = `no node has the runtime kata: install it on a node, add it to "runtimes" in the engine's daemon.json, and reload the engine (systemctl reload docker)`
	for runtime, want := range map[string][]string{"kata": {advice}, "runsc": nil} {
		w.Create(controltest.Spec(runtime, func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.RuntimeLabel: runtime} }))
		if e, err := serviceapi.Explain(w.Control, runtime); err != nil || !slices.Equal(e.Notes, want) {
			t.Errorf("%s: %+v, %v", runtime, e, err)
		}
	}
}

// TestExplainWhatRuns checks the notes in the explanation of a service whose tasks are all running.
func TestExplainWhatRuns(t *testing.T) {
	w := controltest.New(t)
	n, _ := w.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
	other := api.Clone(n)
	other.ID, other.Description.Hostname = "node2", "n2"
	w.Put(n, other)
	if _, err := networkapi.Create(t.Context(), w.Control, network.CreateRequest{Name: "small", CreateOptions: network.CreateOptions{
		Driver: "overlay", IPAM: &network.IPAM{Config: []network.IPAMConfig{{Subnet: "10.9.0.0/29"}}},
	}}); err != nil {
		t.Fatal(err)
	}
	small, _ := w.View().Networks.One(store.ByName, "small")
	s := w.Create(controltest.Spec("web", func(s *swarm.ServiceSpec) {
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(4))}
		s.EndpointSpec = &swarm.EndpointSpec{Mode: swarm.ResolutionModeDNSRR}
		s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "small"}}
	}))
	run := func(count int) {
		for i := range count {
			task := &api.Task{Meta: api.Meta{ID: fmt.Sprint("t", i)}, ServiceID: s.ID, Revision: s.Revision, Slot: i + 1, NodeID: "node1", DesiredState: swarm.TaskStateRunning}
			task.Status.State = swarm.TaskStateRunning
			task.Networks = []api.Attachment{{NetworkID: small.ID, Addr: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 9, 0, byte(2 + i)}), 29)}}
			w.Put(task)
		}
	}
	run(4)
	e, err := serviceapi.Explain(w.Control, "web")
	if err != nil || e.Running != 4 || e.Outdated != 0 || len(e.Tasks) != 0 || len(e.Nodes) != 2 || e.Nodes[0].Why != "" || e.Nodes[1].Why != "" {
		t.Fatalf("%+v, %v", e, err)
	}
	const lopsided = "2 tasks would be on other nodes if placed now: running tasks are never moved automatically, use 'shoal rebalance web' to move them"
	if len(e.Notes) != 1 || e.Notes[0] != lopsided {
		t.Errorf("notes %q", e.Notes)
	}

	run(5) // This uses up all IP addresses of the network.
	const full = `allocate address: network "small" has no free address: all 5 addresses of 10.9.0.0/29 are in use`
	if e, err = serviceapi.Explain(w.Control, "web"); err != nil || !strings.HasPrefix(e.Nodes[0].Why, full) || !strings.HasPrefix(e.Nodes[1].Why, full) {
		t.Errorf("a full network: %+v, %v", e.Nodes, err)
	}

	now, _ := w.View().Services.Get(s.ID)
	now = api.Clone(now)
	now.Revision = "another"
	rollouttest.SetStatus(now, &swarm.UpdateStatus{State: swarm.UpdateStateRollbackPaused, Message: "rollback paused due to x"}, nil)
	w.Put(now)
	if e, err = serviceapi.Explain(w.Control, "web"); err != nil || e.Outdated != 5 || len(e.Notes) != 1 ||
		e.Notes[0] != "rollback paused: rollback paused due to x; continue with 'shoal service update web'" {
		t.Errorf("paused: %+v, %v", e, err)
	}
}
