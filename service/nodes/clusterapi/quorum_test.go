package clusterapi_test

import (
	"fmt"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// fakeRaft implements Members. It reports every manager as reachable except for the managers in the lost map.
type fakeRaft struct{ lost map[string]bool }

func (f fakeRaft) Leader() string               { return "node1" }
func (f fakeRaft) Applied() uint64              { return 7 }
func (f fakeRaft) Reachable(nodeID string) bool { return !f.lost[nodeID] }

// TestDemoteKeepsQuorum demotes reachable and unreachable managers, for each combination of manager count and
// unreachable count. It compares the result with raft's quorum rule.
func TestDemoteKeepsQuorum(t *testing.T) {
	const (
		forLost  = "demote the managers that are lost"
		forSplit = `"shoal swarm init --force-new-cluster"`
	)
	for _, tt := range []struct {
		managers, lost int
		// The node to demote. node1 is always reachable, and the nodes with the highest numbers are the
		// unreachable managers.
		demote  string
		refused []string
	}{
		{managers: 1, demote: "node1", refused: []string{"attempting to demote the last manager of the swarm: node n1; promote another node first"}},
		{managers: 2, demote: "node1"},
		{managers: 2, demote: "node2"},
		{managers: 2, lost: 1, demote: "node1", refused: []string{"loss of quorum", "the only other manager is not reachable", forSplit}},
		{managers: 2, lost: 1, demote: "node2"},
		{managers: 3, demote: "node1"},
		{managers: 3, lost: 1, demote: "node1", refused: []string{"loss of quorum", "of the 2 other managers, 1 are reachable, and 2 are needed for a quorum", forLost}},
		{managers: 3, lost: 1, demote: "node2", refused: []string{"loss of quorum", forLost}},
		{managers: 3, lost: 1, demote: "node3"},
		{managers: 3, lost: 2, demote: "node1", refused: []string{"of the 2 other managers, 0 are reachable, and 2 are needed for a quorum", forSplit}},
		{managers: 3, lost: 2, demote: "node3", refused: []string{"of the 2 other managers, 1 are reachable, and 2 are needed for a quorum", forSplit}},
		{managers: 4, lost: 1, demote: "node1"},
		{managers: 4, lost: 2, demote: "node1", refused: []string{"of the 3 other managers, 1 are reachable, and 2 are needed for a quorum", forSplit}},
		{managers: 5, lost: 1, demote: "node1"},
		{managers: 5, lost: 2, demote: "node1", refused: []string{"of the 4 other managers, 2 are reachable, and 3 are needed for a quorum", forLost}},
		{managers: 5, lost: 2, demote: "node5"},
	} {
		t.Run(fmt.Sprintf("%s of %d, %d lost", tt.demote, tt.managers, tt.lost), func(t *testing.T) {
			w := controltest.New(t)
			raft := fakeRaft{lost: map[string]bool{}}
			w.Members = raft
			for i := 2; i <= tt.managers; i++ {
				id := fmt.Sprint("node", i)
				w.Put(&api.Node{
					Meta: api.Meta{ID: id}, Role: swarm.NodeRoleManager,
					Description: swarm.NodeDescription{Hostname: fmt.Sprint("n", i)},
					Spec:        swarm.NodeSpec{Role: swarm.NodeRoleManager, Availability: swarm.NodeAvailabilityActive},
				})
				raft.lost[id] = i > tt.managers-tt.lost
			}
			n, err := clusterapi.Node(w.Control, tt.demote)
			if err != nil {
				t.Fatal(err)
			}
			spec := n.Spec
			spec.Role = swarm.NodeRoleWorker
			err = clusterapi.UpdateNode(t.Context(), w.Control, tt.demote, n.Version.Index, spec)
			now, _ := w.View().Nodes.Get(tt.demote)
			if len(tt.refused) == 0 {
				if err != nil || now.Spec.Role != swarm.NodeRoleWorker {
					t.Fatalf("%v, and it is a %s", err, now.Spec.Role)
				}
				return
			}
			kind := errdefs.IsFailedPrecondition
			if tt.managers == 1 {
				kind = errdefs.IsInvalidArgument
			}
			for _, words := range tt.refused {
				controltest.WantError(t, err, kind, words)
			}
			if now.Spec.Role != swarm.NodeRoleManager {
				t.Error("refused, and demoted all the same")
			}
		})
	}
}

// TestDemotedOneByOne checks that a manager which is being demoted does not count toward the quorum, so that
// two demotions in a row cannot break the quorum.
func TestDemotedOneByOne(t *testing.T) {
	if testing.Short() {
		t.Skip("waits ten seconds for a demotion")
	}
	w := controltest.New(t)
	w.Members = fakeRaft{lost: map[string]bool{"node3": true}}
	for _, id := range []string{"node2", "node3", "node4"} {
		w.Put(&api.Node{
			Meta: api.Meta{ID: id}, Role: swarm.NodeRoleManager,
			Spec: swarm.NodeSpec{Role: swarm.NodeRoleManager, Availability: swarm.NodeAvailabilityActive},
		})
	}
	demote := func(id string) error {
		n, err := clusterapi.Node(w.Control, id)
		if err != nil {
			t.Fatal(err)
		}
		n.Spec.Role = swarm.NodeRoleWorker
		return clusterapi.UpdateNode(t.Context(), w.Control, id, n.Version.Index, n.Spec)
	}
	if err := demote("node4"); err != nil {
		t.Fatal(err)
	}
	controltest.WantError(t, demote("node2"), errdefs.IsFailedPrecondition, "of the 2 other managers, 1 are reachable, and 2 are needed for a quorum")
	// A manager also cannot be removed from the cluster until it has been removed from raft.
	controltest.WantError(t, clusterapi.RemoveNode(t.Context(), w.Control, "node4", true), errdefs.IsFailedPrecondition, "It must be demoted to worker before removal: shoal node demote node4")
	if err := demote("node3"); err != nil {
		t.Fatal(err)
	}
	if err := demote("node2"); err != nil {
		t.Errorf("with the lost one demoted: %v", err)
	}
}
