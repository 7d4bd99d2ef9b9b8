package clusterapi_test

import (
	"context"
	"fmt"
	"net/netip"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// pathReader is a mock that records the last query for network paths between nodes. It reports node1 as the leader.
type pathReader struct {
	control.Members
	asked    int
	measured bool
}

func (*pathReader) Leader() string        { return "node1" }
func (*pathReader) Reachable(string) bool { return true }

func (r *pathReader) NodePaths(_ context.Context, ids []string, measure bool) map[string]api.NodePaths {
	r.asked, r.measured = len(ids), measure
	return map[string]api.NodePaths{ids[0]: {Error: "not connected"}}
}

func TestPathsAreBounded(t *testing.T) {
	w, r := controltest.New(t), &pathReader{}
	w.Paths, w.Members = r, r
	if got, err := clusterapi.Paths(t.Context(), w.Control, endpoint.PathsParams{}); err != nil || len(got.Nodes) > 0 || r.asked > 0 {
		t.Fatalf("without a WireGuard network: %+v, %v", got, err)
	}
	cl, addr := api.Clone(w.View().Cluster()), netip.MustParseAddr("198.19.0.1")
	first, _ := w.View().Nodes.Get("node1")
	first = api.Clone(first)
	cl.Underlay.Pool, first.Underlay.Addr = netip.MustParsePrefix("198.19.0.0/17"), addr
	w.Put(cl, first)
	grow := func(to int) {
		for i := w.View().Nodes.Len(); i < to; i++ {
			addr = addr.Next()
			w.Put(&api.Node{Meta: api.Meta{ID: fmt.Sprintf("w%03d", i)}, Underlay: api.NodeUnderlay{Addr: addr}})
		}
	}
	all, some := endpoint.PathsParams{Measure: true}, endpoint.PathsParams{Measure: true, Filters: filters.NewArgs(filters.Arg("id", "w00"))}
	for _, c := range []struct {
		nodes    int
		req      endpoint.PathsParams
		asked    int
		measured bool
	}{
		{32, all, 32, true},
		{32, endpoint.PathsParams{Leader: true}, 1, false},
		{100, all, 100, false},
		{100, some, 9, true},
	} {
		grow(c.nodes)
		got, err := clusterapi.Paths(t.Context(), w.Control, c.req)
		if err != nil || len(got.Nodes) != c.nodes || r.asked != c.asked || r.measured != c.measured || got.Measured != c.measured {
			t.Errorf("%+v: %d nodes, %+v, %v", c, len(got.Nodes), r, err)
		}
	}
	grow(201)
	_, err := clusterapi.Paths(t.Context(), w.Control, all)
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "select fewer nodes with --filter")
}
