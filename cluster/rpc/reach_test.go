package rpc

import (
	"net/netip"
	"testing"

	"shoal/internal/api"
)

// TestReach: a worker with IPv6 alone finds a manager that advertises IPv4, also before its first state.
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
	state, list = nil, NewManagers(list.List()).For(self.Addrs()) // a restart
	list.Moved("m", four.String())
	if got := Reach(nil, current, list)("m", four); got != six {
		t.Errorf("by the saved list: %s", got)
	}
}
