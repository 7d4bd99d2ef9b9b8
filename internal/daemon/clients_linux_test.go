package daemon

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/lb"
)

// counted is a fake load balancer data plane that returns fixed connection counts.
type counted struct {
	lb.Plane
	traffic map[lb.PortID]lb.Traffic
}

func (c counted) Traffic() (map[lb.PortID]lb.Traffic, error) { return c.traffic, nil }

// TestReportInSmallClusters checks that a node in a small cluster reports itself as a client of every
// service, even of services without traffic. As a result, the node knows all tasks if the cluster was large
// before, and also when the node reconnects to a cluster that has grown.
func TestReportInSmallClusters(t *testing.T) {
	of := func(nodes int) *api.NodeState {
		s := &api.NodeState{Peers: map[string]api.Peer{}, Endpoints: map[string]*api.Endpoint{}}
		for i := range nodes {
			s.Peers[fmt.Sprint("node", i)] = api.Peer{}
		}
		for i, id := range []string{"quiet", "used"} {
			s.Endpoints[id] = &api.Endpoint{Ports: []api.Port{{Protocol: "tcp", Published: uint16(80 + i)}}, Backends: []api.Backend{{TaskID: id}}}
		}
		return s
	}
	traffic := map[lb.PortID]lb.Traffic{{Protocol: "tcp", Published: 81}: {Opened: 1}}
	m := &mesh{Mesh: lb.New(lb.CompileRelay, counted{traffic: traffic}), networkless: "in this test"}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var state atomic.Pointer[api.NodeState]
		var last []string
		go func() {
			_ = m.reportClients(ctx, state.Load, func(services []string) { last = services })
		}()
		for _, tt := range []struct {
			nodes int
			want  string
		}{{session.ManyNodes - 1, session.AnyService}, {session.ManyNodes, "used"}, {session.ManyNodes - 1, session.AnyService}, {2 * session.ManyNodes, "used"}} {
			state.Store(of(tt.nodes))
			time.Sleep(2 * clientsEvery)
			synctest.Wait()
			if !slices.Equal(last, []string{tt.want}) {
				t.Errorf("with %d nodes: %q, want %s", tt.nodes, last, tt.want)
			}
		}
	})
}
