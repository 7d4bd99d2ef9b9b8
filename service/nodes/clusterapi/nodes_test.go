package clusterapi_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestNodes(t *testing.T) {
	w := controltest.New(t)
	ctx := t.Context()
	n, err := clusterapi.Node(w.Control, "n1")
	if err != nil {
		t.Fatal(err)
	}
	if n.ManagerStatus == nil || n.ManagerStatus.Addr != "10.255.0.1:2377" {
		t.Fatalf("manager status: %+v", n.ManagerStatus)
	}
	version := n.Version.Index
	demoted := swarm.NodeSpec{Role: swarm.NodeRoleWorker, Availability: swarm.NodeAvailabilityActive}
	controltest.WantError(t, clusterapi.UpdateNode(ctx, w.Control, "n1", version, demoted), errdefs.IsInvalidArgument, "attempting to demote the last manager of the swarm")
	controltest.WantError(t, clusterapi.UpdateNode(ctx, w.Control, "n1", version, swarm.NodeSpec{Role: "boss"}), errdefs.IsInvalidArgument, `invalid Role: "boss": --role must be worker or manager`)
	controltest.WantError(t, clusterapi.UpdateNode(ctx, w.Control, "n1", version, swarm.NodeSpec{Availability: "maybe"}), errdefs.IsInvalidArgument, `invalid Availability: "maybe": --availability must be active, pause or drain`)
	metered := swarm.NodeSpec{Annotations: swarm.Annotations{Labels: map[string]string{api.MeteredLabel: "true"}}, Role: swarm.NodeRoleManager}
	controltest.WantError(t, clusterapi.UpdateNode(ctx, w.Control, "n1", version, metered), errdefs.IsInvalidArgument, "label shoal.metered=true of node n1: a manager cannot be metered")
	drained := swarm.NodeSpec{Annotations: swarm.Annotations{Labels: map[string]string{"zone": "a"}}, Role: swarm.NodeRoleManager, Availability: swarm.NodeAvailabilityDrain}
	// A change of the node's status does not outdate the version that was read.
	down, _ := w.View().Nodes.Get(n.ID)
	down = api.Clone(down)
	down.Status.State = swarm.NodeStateDown
	w.Put(down)
	if err := clusterapi.UpdateNode(ctx, w.Control, "n1", version, drained); err != nil {
		t.Fatal(err)
	}
	if err := clusterapi.UpdateNode(ctx, w.Control, "n1", version, drained); !errors.Is(err, control.ErrOutOfSequence) {
		t.Fatalf("got %v", err)
	}
	controltest.WantError(t, clusterapi.RemoveNode(ctx, w.Control, "n1", true), errdefs.IsFailedPrecondition, "is a cluster manager and is a member of the raft cluster")

	worker := &api.Node{
		Meta: api.Meta{ID: "node2"}, Description: swarm.NodeDescription{Hostname: "n2"},
		Spec: swarm.NodeSpec{Role: swarm.NodeRoleWorker}, Status: swarm.NodeStatus{State: swarm.NodeStateReady},
	}
	w.Put(worker)
	controltest.WantError(t, clusterapi.RemoveNode(ctx, w.Control, "n2", false), errdefs.IsFailedPrecondition, "node node2 is not down and can't be removed: run 'shoal swarm leave' on n2, or stop its daemon")
	for filter, want := range map[string]int{
		"": 2, "role=worker": 1, "role=manager": 1, "name=n": 2, "name=n2": 1, "id=node1": 1,
		"node.label=zone=a": 1, "node.label=zone": 1, "node.label=zone=b": 0, "membership=accepted": 2, "membership=pending": 0, "label=x": 0,
	} {
		nodes, err := clusterapi.Nodes(w.Control, args(filter))
		if err != nil || len(nodes) != want {
			t.Errorf("filter %q: %d nodes, %v; want %d", filter, len(nodes), err, want)
		}
	}
	_, err = clusterapi.Nodes(w.Control, args("color=red"))
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "invalid filter 'color'")
	_, err = clusterapi.Nodes(w.Control, args("role=boss"))
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "Invalid role filter: 'boss'")
	_, err = clusterapi.Node(w.Control, "node")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "node node is ambiguous (2 matches found)")
	_, err = clusterapi.Node(w.Control, "")
	controltest.WantError(t, err, errdefs.IsNotFound, "not found")
	if err := clusterapi.RemoveNode(ctx, w.Control, "n2", true); err != nil {
		t.Fatal(err)
	}
}

func TestReusedHostname(t *testing.T) {
	w := controltest.New(t)
	for id, state := range map[string]swarm.NodeState{"new": swarm.NodeStateReady, "old": swarm.NodeStateDown} {
		w.Put(&api.Node{Meta: api.Meta{ID: id}, Description: swarm.NodeDescription{Hostname: "h2"}, Status: swarm.NodeStatus{State: state}})
	}
	_, err := clusterapi.Node(w.Control, "h2")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "node h2 is ambiguous (2 matches found): use one of the IDs new (ready), old (down)")
}

// TestLeaveNode checks that the WireGuard keys of a node are deleted when the node leaves. The node may join
// again with the same IP address and different keys.
func TestLeaveNode(t *testing.T) {
	w := controltest.New(t)
	w.Put(&api.Node{
		Meta: api.Meta{ID: "node2"}, Description: swarm.NodeDescription{Hostname: "n2"},
		Spec: swarm.NodeSpec{Role: swarm.NodeRoleWorker}, Status: swarm.NodeStatus{State: swarm.NodeStateReady},
		WireGuard: api.WireGuard{Key: "key", Last: "last"}, WireGuardSince: time.Now(),
	})
	if err := clusterapi.LeaveNode(t.Context(), w.Control, "node2"); err != nil {
		t.Fatal(err)
	}
	n, _ := w.View().Nodes.Get("node2")
	if n.Status.State != swarm.NodeStateDown || n.WireGuard != (api.WireGuard{}) || !n.WireGuardSince.IsZero() {
		t.Errorf("%+v", n)
	}
}

func TestCluster(t *testing.T) {
	w := controltest.New(t)
	ctx := t.Context()
	cl, err := clusterapi.Swarm(w.Control)
	if err != nil {
		t.Fatal(err)
	}
	next := cl.Spec
	next.Orchestration.TaskHistoryRetentionLimit = new(int64(9))
	if err := clusterapi.Update(ctx, w.Control, cl.Version.Index, next, swarm.UpdateFlags{RotateWorkerToken: true}); err != nil {
		t.Fatal(err)
	}
	after, err := clusterapi.Swarm(w.Control)
	if err != nil {
		t.Fatal(err)
	}
	secret, ok := strings.CutPrefix(after.JoinTokens.Worker, "SWMTKN-1-dig-")
	if !ok || len(secret) != 25 || after.JoinTokens.Manager != cl.JoinTokens.Manager || *after.Spec.Orchestration.TaskHistoryRetentionLimit != 9 {
		t.Fatalf("after rotation: %+v", after)
	}
	if err := clusterapi.Update(ctx, w.Control, cl.Version.Index, next, swarm.UpdateFlags{}); !errors.Is(err, control.ErrOutOfSequence) {
		t.Fatalf("got %v", err)
	}
	noBeat := next
	noBeat.Dispatcher.HeartbeatPeriod = 0
	if err := clusterapi.Update(ctx, w.Control, after.Version.Index, noBeat, swarm.UpdateFlags{}); err != nil {
		t.Fatal(err)
	}
	if after, err = clusterapi.Swarm(w.Control); err != nil || after.Spec.Dispatcher.HeartbeatPeriod != clusterapi.DefaultHeartbeat {
		t.Errorf("no heartbeat period stands for %s (%v)", after.Spec.Dispatcher.HeartbeatPeriod, err)
	}
	for refused, change := range map[string]func(*swarm.Spec){
		"task-history-limit 1001 is too high":           func(s *swarm.Spec) { s.Orchestration.TaskHistoryRetentionLimit = new(int64(1001)) },
		"raft tick settings cannot be changed in shoal": func(s *swarm.Spec) { s.Raft.ElectionTick = 20 },
		"HeartbeatTick 1":                               func(s *swarm.Spec) { s.Raft.HeartbeatTick = 2 },
		"heartbeat time period is: 1s":                  func(s *swarm.Spec) { s.Dispatcher.HeartbeatPeriod = time.Second - 1 },
		"cannot be a negative duration":                 func(s *swarm.Spec) { s.Dispatcher.HeartbeatPeriod = -1 },
	} {
		spec := next
		change(&spec)
		controltest.WantError(t, clusterapi.Update(ctx, w.Control, after.Version.Index, spec, swarm.UpdateFlags{}), errdefs.IsInvalidArgument, refused)
	}
}

func args(filter string) filters.Args {
	if filter == "" {
		return filters.NewArgs()
	}
	k, v, _ := strings.Cut(filter, "=")
	return filters.NewArgs(filters.Arg(k, v))
}
