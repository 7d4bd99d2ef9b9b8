package pointapi

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// movingNodes answers the jobs of a move, and records them.
type movingNodes struct {
	*world
	jobs    []string
	failure error
	// isLost makes the drained node answer that it does not have the point.
	isLost bool
}

func (n *movingNodes) RunVolumeJob(_ context.Context, nodeID string, job api.VolumeJob, _ func(uint64)) (api.JobResult, error) {
	n.jobs = append(n.jobs, strings.TrimSpace(string(job.Kind)+" "+nodeID+" "+job.To))
	if n.isLost {
		return api.JobResult{}, nil
	}
	return api.JobResult{Points: []api.NodePoint{{Snapshot: "moved"}}}, n.failure
}

// newMovingNodes returns a cluster in which the point p1 is on the drained node1, and its volume has moved to node2.
func newMovingNodes(t *testing.T) *movingNodes {
	n := &movingNodes{world: newWorld(t)}
	n.Volumes = n
	n.point(1)
	n.Put(&api.Node{Meta: api.Meta{ID: "node2"}})
	n.Upgraded("node2", true)
	n.editNode("node1", func(node *api.Node) { node.Spec.Availability = swarm.NodeAvailabilityDrain })
	n.setHome("node2")
	return n
}

func (n *movingNodes) editNode(id string, change func(*api.Node)) {
	node, _ := n.View().Nodes.Get(id)
	node = api.Clone(node)
	change(node)
	n.Put(node)
}

func (n *movingNodes) setHome(nodeID string) {
	vol, _ := n.View().Volumes.One(store.ByName, "shop_data")
	vol = api.Clone(vol)
	vol.Home = nodeID
	n.Put(vol)
}

func (n *movingNodes) stored() *api.RestorePoint {
	p, _ := n.View().RestorePoints.Get("p1")
	return p
}

func (n *movingNodes) plans(want ...partMove) {
	n.t.Helper()
	if got := slices.Collect(maps.Keys(planMoves(n.View()))); !slices.Equal(got, want) {
		n.t.Fatalf("the plan is %v, want %v", got, want)
	}
}

var toNode2 = partMove{point: "p1", volume: "shop_data", from: "node1", to: "node2"}

func TestPointFollowsItsVolumeOffADrainedNode(t *testing.T) {
	n := newMovingNodes(t)
	n.plans(toNode2)
	toNode2.repeat(t.Context(), n.Control)
	if part := n.stored().Volumes[0]; part.NodeID != "node2" || part.Snapshot != "moved" {
		t.Fatalf("after the transfer, the part is %+v", part)
	}
	cleanup := partMove{point: "p1", volume: "shop_data", from: "node1"}
	n.plans(cleanup)
	cleanup.repeat(t.Context(), n.Control)
	n.plans()
	if want := []string{"send-point node1 node2", "remove-point node1"}; !slices.Equal(n.jobs, want) {
		t.Errorf("the jobs were %q, want %q", n.jobs, want)
	}
}

func TestPointStays(t *testing.T) {
	for name, change := range map[string]func(*movingNodes){
		"the volume stays":       func(n *movingNodes) { n.setHome("node1") },
		"the node only reboots":  func(n *movingNodes) { n.editNode("node1", func(node *api.Node) { node.Rebooting = true }) },
		"the destination is old": func(n *movingNodes) { n.Upgraded("node2", false) },
		"the node is active": func(n *movingNodes) {
			n.editNode("node1", func(node *api.Node) { node.Spec.Availability = swarm.NodeAvailabilityActive })
		},
		"a rollback reads the point": func(n *movingNodes) {
			p := api.Clone(n.stored())
			p.ReadBy = "d"
			n.Put(p)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newMovingNodes(t)
			change(n)
			n.plans()
		})
	}
}

func TestInterruptedMoveLeavesNothingBehind(t *testing.T) {
	n := newMovingNodes(t)
	permit := func(to string) error {
		_, err := answerPermit(t.Context(), n.Control, to, api.PointPermission{Point: "p1", Volume: "shop_data", From: "node1"})
		return err
	}
	if permit("node2") == nil {
		t.Error("a transfer is allowed before the record lists its destination")
	}
	n.failure = errors.New("the connection was lost")
	if err := toNode2.transfer(t.Context(), n.Control); !errors.Is(err, n.failure) || n.stored().Volumes[0].NodeID != "node1" {
		t.Fatalf("after a failed transfer: %v, %+v", err, n.stored())
	}
	if permit("node2") != nil || permit("node3") == nil {
		t.Error("only the destination may receive the point")
	}
	n.editNode("node1", func(node *api.Node) { node.Spec.Availability = swarm.NodeAvailabilityActive })
	n.plans(partMove{point: "p1", volume: "shop_data", from: "node2"})

	n.jobs, n.failure = nil, nil
	if err := remove(t.Context(), n.Control, n.stored()); err != nil {
		t.Fatal(err)
	}
	if slices.Sort(n.jobs); !slices.Equal(n.jobs, []string{"remove-point node1", "remove-point node2"}) {
		t.Errorf("the removal of the point has run %q", n.jobs)
	}
}

func TestPointThatHasGivenWayDoesNotHoldUpADrain(t *testing.T) {
	n := newMovingNodes(t)
	n.isLost = true
	toNode2.repeat(t.Context(), n.Control)
	if state := n.stored().State; state != api.PointRemoving {
		t.Errorf("the point has the state %s", state)
	}
}
