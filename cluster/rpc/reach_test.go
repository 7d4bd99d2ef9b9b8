package rpc

import (
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestReach checks that an IPv6-only worker can reach a manager that advertises an IPv4 address, even before
// the worker has received its first state from the leader.
func TestReach(t *testing.T) {
	four, six := netip.MustParseAddrPort("192.0.2.1:2377"), netip.MustParseAddrPort("[fd00::1]:2377")
	self := &api.Node{Addr: "[fd00::3]:2377", DataPath: "fd00::3"}
	state := &api.NodeState{Node: self, Peers: map[string]api.Peer{"m": {Addr: four.String(), Manager: true, Second: api.Second{Addr: six}}}}
	current := func() *api.NodeState { return state }
	list := NewManagers(nil).For(self.Addrs())
	if got := Reach(nil, current, list)("m", four); got != six {
		t.Errorf("by the state: %s", got)
	}
	both := NewManagers(nil).For(api.ParseNodeAddrs("[fd00::2]:2377", "192.0.2.2", api.Second{}))
	if got := Reach(nil, current, both)("m", four); got != four {
		t.Errorf("from a node with both versions: %s", got)
	}
	list.Update(self, state.Peers)
	state, list = nil, NewManagers(list.List()).For(self.Addrs()) // Simulate a restart of the daemon.
	list.Moved("m", four.String())
	if got := Reach(nil, current, list)("m", four); got != six {
		t.Errorf("by the saved list: %s", got)
	}
}

// TestReachRestored checks that a dual-stack worker connects to a manager that was restored on an IPv6-only host.
func TestReachRestored(t *testing.T) {
	four, six := netip.MustParseAddrPort("192.0.2.1:2377"), netip.MustParseAddrPort("[fd00::1]:2377")
	restored := netip.MustParseAddrPort("[fd00::9]:2377")
	self := &api.Node{Addr: "192.0.2.2:2377", DataPath: "192.0.2.2"}
	state := &api.NodeState{Node: self, Peers: map[string]api.Peer{"m": {Addr: four.String(), Manager: true, Second: api.Second{Addr: six}}}}
	reach := Reach(nil, func() *api.NodeState { return state }, NewManagers(nil).For(self.Addrs()))
	if got := reach("m", restored); got != four {
		t.Errorf("from a node without IPv6: %s", got)
	}
	self.Second.Addr = netip.MustParseAddrPort("[fd00::2]:2377")
	if got := reach("m", restored); got != restored {
		t.Errorf("at a new address: %s", got)
	}
	if got := reach("m", six); got != four {
		t.Errorf("at a known address: %s", got)
	}
}
