package serviceapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// noContact is a raft cluster in which no manager can be reached.
type noContact struct{}

func (noContact) Leader() string        { return "" }
func (noContact) Reachable(string) bool { return false }
func (noContact) Applied() uint64       { return 0 }

func TestUnreachableManagerFailsInOverviewAndNodeList(t *testing.T) {
	w := controltest.New(t)
	n, _ := w.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Role, n.Status.State = swarm.NodeRoleManager, swarm.NodeStateReady
	w.Put(n)
	w.Control.Members = noContact{}

	overview, err := serviceapi.Overview(w.Control, "")
	if err != nil || len(overview.Nodes) != 1 {
		t.Fatalf("got %+v, %v", overview, err)
	}
	listed, err := clusterapi.NodesWithReasons(w.Control, filters.NewArgs())
	if err != nil {
		t.Fatal(err)
	}
	got, want := overview.Nodes[0], health.OfNode(listed[0].Node, listed[0].Reason)
	if want.Condition != api.Failing || got.Condition != want.Condition || got.Why != want.Why {
		t.Errorf("the overview has %+v, and the list of nodes %+v; want both to fail", got, want)
	}
}
