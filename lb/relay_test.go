package lb

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestRelayed checks that a relayed port has each node with tasks as a backend exactly once, and never a node
// that would only relay again.
func TestRelayed(t *testing.T) {
	node := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, last}) }
	s := &api.NodeState{
		Node: &api.Node{Meta: api.Meta{ID: "n1"}, DataPath: node(1).String()},
		Peers: map[string]api.Peer{
			"n2": {DataPath: node(2)}, "n3": {DataPath: node(3)}, "n4": {DataPath: node(4), Networkless: true}, "n5": {},
		},
		Endpoints: map[string]*api.Endpoint{},
	}
	serve := func(id string, port uint16, on ...string) {
		e := &api.Endpoint{ServiceID: id, ProxyProtocol: true, Ports: []api.Port{
			{Protocol: "tcp", Target: 80, Published: port}, {Protocol: "udp", Target: 53, Published: port}, {Protocol: "tcp", Target: 81},
		}}
		for i, n := range on {
			e.Backends = append(e.Backends, api.Backend{TaskID: fmt.Sprint(id, i), NodeID: n})
		}
		s.Endpoints[id] = e
	}
	serve("a", 8080, "n3", "n2", "n3")
	serve("b", 8081, "n1", "n4", "n5", "unknown")
	serve("c", 8080, "n2") // service a already has this port
	port := func(protocol string, number uint16, to ...netip.Addr) Port {
		return Port{Protocol: protocol, Published: number, Target: number, Backends: to}
	}
	for name, c := range map[string]struct {
		muted map[string]bool
		want  []Port
	}{
		"all": {nil, []Port{port("tcp", 8080, node(2), node(3)), port("udp", 8080, node(2), node(3)), port("tcp", 8081), port("udp", 8081)}},
		"one is muted": {
			map[string]bool{"n3": true},
			[]Port{port("tcp", 8080, node(2)), port("udp", 8080, node(2)), port("tcp", 8081), port("udp", 8081)},
		},
	} {
		if diff := cmp.Diff(Table{NodeAddr: node(1), Ports: c.want, Contested: true}, CompileRelay(s, c.muted), cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestRelayedOverIPv6 checks that a node relays over an IP version that both nodes have, and prefers IPv4.
func TestRelayedOverIPv6(t *testing.T) {
	addr := netip.MustParseAddr
	for want, self := range map[string]*api.Node{
		"[2001:db8::2 2001:db8::3]": {DataPath: "2001:db8::1"},
		"[192.0.2.2 2001:db8::3]":   {DataPath: "192.0.2.1", Second: api.Second{DataPath: addr("2001:db8::1")}},
	} {
		s := &api.NodeState{
			Node: self,
			Peers: map[string]api.Peer{
				"n2": {DataPath: addr("192.0.2.2"), Second: api.Second{DataPath: addr("2001:db8::2")}}, "n3": {DataPath: addr("2001:db8::3")},
			},
			Endpoints: map[string]*api.Endpoint{"a": {
				Ports: []api.Port{{Protocol: "tcp", Target: 80, Published: 8080}}, Backends: []api.Backend{{NodeID: "n2"}, {NodeID: "n3"}},
			}},
		}
		if got := fmt.Sprint(CompileRelay(s, nil).Ports[0].Backends); got != want {
			t.Errorf("%s relays to %s, want %s", self.DataPath, got, want)
		}
	}
}
