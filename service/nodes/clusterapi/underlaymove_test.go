package clusterapi_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// movingWorld is a test cluster with the three ready nodes a, b and c, where a is the leader. It also mocks
// the queries for network paths between these nodes.
type movingWorld struct {
	underlayWorld
	control.Members

	cut string // The ID of a node that no other node can reach.
}

func newMovingWorld(t *testing.T) *movingWorld {
	w := &movingWorld{underlayWorld: underlayWorld{controltest.New(t)}}
	w.Control.Paths, w.Control.Members = w, w
	first := slices.Collect(w.View().Nodes.All())[0]
	for i, id := range []string{first.ID, "b", "c"} {
		n := &api.Node{Meta: api.Meta{ID: id}}
		if i == 0 {
			n = api.Clone(first)
		}
		n.DataPath, n.Features = fmt.Sprint("192.168.1.", 11+i), api.Features()
		n.Addr, n.Description.Hostname, n.Status.State = n.DataPath+":2377", "abc"[i:i+1], swarm.NodeStateReady
		w.Put(n)
	}
	return w
}

func (w *movingWorld) node(name string) *api.Node {
	for n := range w.View().Nodes.All() {
		if n.Description.Hostname == name {
			return api.Clone(n)
		}
	}
	panic(name)
}

func (w *movingWorld) Leader() string  { return w.node("a").ID }
func (w *movingWorld) Applied() uint64 { return 1 }

func (w *movingWorld) NodePaths(_ context.Context, ids []string, _ bool) map[string]api.NodePaths {
	s := &api.UnderlayStatus{}
	for n := range w.View().Nodes.All() {
		if n.ID != w.cut {
			s.Paths = append(s.Paths, api.Path{To: n.Underlay.Addr, Kind: api.PathDirect})
		}
	}
	return map[string]api.NodePaths{ids[0]: {Status: s}}
}

func TestAClusterThatCannotMove(t *testing.T) {
	for want, spoil := range map[string]func(*api.Node, *api.Underlay){
		"node b cannot move to a WireGuard network: the node is not ready": func(n *api.Node, _ *api.Underlay) { n.Status.State = swarm.NodeStateDown },
		"no nftables":                           func(n *api.Node, _ *api.Underlay) { n.Networkless = "no nftables" },
		"is also used by another node":          func(n *api.Node, _ *api.Underlay) { n.Conflicts.SharesAddress = true },
		"use IPv6 (fd00::1)":                    func(n *api.Node, _ *api.Underlay) { n.DataPath = "fd00::1" },
		"the node already listens on port 2378": func(n *api.Node, _ *api.Underlay) { n.Addr = "192.168.1.12:2378" },
		"the node uses 198.19.0.0/24 (tun0), which": func(n *api.Node, _ *api.Underlay) {
			n.Ranges = []api.Range{{Prefix: netip.MustParsePrefix("198.19.0.0/24"), Owner: "tun0"}}
		},
		"--wireguard-port 4789: the data path already uses": func(_ *api.Node, u *api.Underlay) { u.Port = 4789 },
	} {
		w := newMovingWorld(t)
		var u api.Underlay
		b := w.node("b")
		spoil(b, &u)
		w.Put(b)
		if err := clusterapi.StartMove(t.Context(), w.Control, u); err == nil || !strings.Contains(err.Error(), want) || w.View().Cluster().Underlay.On() {
			t.Errorf("error %v, want %q and no change", err, want)
		}
	}
}

func TestNodesMoveOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newMovingWorld(t)
		controltest.WithRoot(t, w.Control)
		w.cut = "c"
		for range 2 {
			if err := clusterapi.StartMove(t.Context(), w.Control, api.Underlay{}); err != nil {
				t.Fatal(err)
			}
		}
		if err := clusterapi.StartMove(t.Context(), w.Control, api.Underlay{Port: 5000}); err == nil {
			t.Error("the port has changed")
		}
		lead := func() { // Each call behaves like a newly elected leader.
			ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
			defer stop()
			_ = clusterapi.MoveNodes(ctx, w.Control)
		}
		lead()
		if info := clusterapi.UnderlayInfo(w.Control); len(info.Outside) != 3 || !strings.Contains(info.Waiting, "node b: the node cannot reach node c") {
			t.Fatalf("%+v", info)
		}
		if _, err := clusterapi.Admit(t.Context(), w.Control, w.request()); err == nil || !strings.Contains(err.Error(), "are migrating") {
			t.Errorf("a node joins meanwhile: %v", err)
		}
		w.cut = ""
		for _, name := range []string{"b", "c", "a"} {
			lead()
			for n := range w.View().Nodes.All() {
				if told := n.Underlay.Step == api.MoveNow && !n.Inside(); told != (n.Description.Hostname == name) {
					t.Fatalf("it is the turn of %s, and %s has %+v", name, n.Description.Hostname, n.Underlay)
				}
			}
			n := w.node(name)
			n.DataPath = n.Underlay.Addr.String()
			w.Put(n)
		}
		lead()
		if info, b := clusterapi.UnderlayInfo(w.Control), w.node("b").Underlay; info.Moving || b.Former.String() != "192.168.1.12" {
			t.Errorf("%+v, %+v", info, b)
		}
	})
}
