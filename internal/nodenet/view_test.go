package nodenet

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"go.uber.org/zap"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// peer returns a WireGuard peer whose IP address and keys are derived from the given numbers.
func peer(id string, addr byte, keys ...byte) api.UnderlayPeer {
	p := api.UnderlayPeer{NodeID: id, Port: 2377, Manager: id[0] == 'm', Relay: id[0] == 'm'}
	p.Addr = netip.AddrFrom4([4]byte{198, 19, 0, addr})
	for _, k := range keys {
		p.Keys = append(p.Keys, wgtypes.Key{k}.String())
	}
	return p
}

func view(epoch cluster.Epoch, index uint64, peers ...api.UnderlayPeer) View {
	return View{
		Underlay: api.Underlay{Pool: netip.MustParsePrefix("198.19.0.0/17"), Port: 2378}, Position: Position{epoch, index},
		Addr: netip.MustParseAddr("198.19.0.99"), Peers: sorted(peers),
	}
}

func TestCompile(t *testing.T) {
	m, door := peer("m1", 9, 1, 2), peer("w2", 2, 3)
	m.Endpoints = []netip.AddrPort{netip.MustParseAddrPort("203.0.113.1:443"), netip.MustParseAddrPort("203.0.113.1:2377")}
	contacts := []Contact{{"door.example:2377", cluster.Via{NodeID: "w2", Addr: netip.MustParseAddrPort("198.51.100.7:2377")}}}
	v := view(0, 1, m, door, peer("w3", 3, 1, 4), peer("w4", 4), peer("w5", 5, 5))
	c := compile(v, wgtypes.Key{}, contacts, map[string]string{"w5": wgtypes.Key{6}.String()})
	var got []string
	for _, p := range c.Peers {
		var keys []byte
		for _, k := range p.Keys {
			keys = append(keys, k[0])
		}
		got = append(got, fmt.Sprint(p.Addr, keys, p.Endpoints, p.Relay))
	}
	want := `198.19.0.9 [1 2] [203.0.113.1:2378] true
198.19.0.2 [3] [198.51.100.7:2378] true
198.19.0.3 [4] [] false
198.19.0.5 [6 5] [] false`
	if s := strings.Join(got, "\n"); s != want || c.Addr.String() != "198.19.0.99/17" {
		t.Errorf("%s has peers\n%s\nwant\n%s", c.Addr, s, want)
	}
}

func TestNewestViewCounts(t *testing.T) {
	n := New(Config{Log: zap.NewNop()})
	want := func(why, want string) {
		t.Helper()
		var got []string
		for _, p := range n.View().Peers {
			got = append(got, fmt.Sprint(p.NodeID, "=", p.Relay))
		}
		if s := strings.Join(got, " "); s != want {
			t.Errorf("%s: %s, want %s", why, s, want)
		}
	}
	n.offer(view(0, 20, peer("m1", 1), peer("w1", 2), peer("w2", 3)), false)
	n.offer(view(0, 19, peer("m1", 1)), true)
	n.offer(View{}, false)
	want("a session behind the store, and an empty store", "m1=true w1=false w2=false")
	n.replace(n.view.withRelays(Position{0, 10}, []api.UnderlayPeer{peer("m2", 3)}))
	want("a manager that is behind", "m1=true w1=false w2=false")
	n.replace(n.view.withRelays(Position{0, 30}, []api.UnderlayPeer{peer("m2", 3), peer("me", 99)}))
	want("another manager, at the address of a removed node", "m1=false m2=true w1=false")
	n.offer(view(0, 25, peer("m1", 1)), false)
	want("a log that is being replayed", "m1=false m2=true w1=false")
	n.offer(view(0, 29, peer("m2", 3)), true)
	want("the first state of a session", "m2=true")
	n.offer(view(1, 5, peer("m1", 1)), true)
	n.offer(view(0, 99, peer("m2", 3)), false)
	want("a restored backup", "m1=true")
}

func TestIntroducedKeysEnd(t *testing.T) {
	n := New(Config{Log: zap.NewNop()})
	n.offer(view(0, 1, peer("m1", 1, 1), peer("w1", 2, 2), peer("w2", 3, 3)), true)
	for _, id := range []string{"m1", "w1", "w2", "stranger"} {
		n.introduce(id, wgtypes.Key{9}.String())
	}
	n.offer(view(0, 2, peer("m1", 1, 1), peer("w1", 2, 7)), true)
	if len(n.introduced) != 1 || n.introduced["m1"] == "" {
		t.Errorf("introduced: %v", n.introduced)
	}
}

// TestNoNodeTakesAnothersKey checks that a node cannot take over the WireGuard key of another node. The
// offending node w1 has the lower IP address, so it is processed first.
func TestNoNodeTakesAnothersKey(t *testing.T) {
	key := wgtypes.Key{2}
	for _, text := range []string{key.String(), key.String() + "\n"} { // Both strings decode to the same key.
		n := New(Config{Log: zap.NewNop()})
		n.offer(view(0, 1, peer("w1", 1, 1), peer("w2", 2, 2)), true)
		n.introduce("w1", text)
		if got := compile(n.view, wgtypes.Key{}, nil, n.introduced).Peers; len(got) != 2 || got[1].Keys[0] != key {
			t.Errorf("after w1 has shown %q: %v", text, got)
		}
	}
}

func TestEndpointsAreOutsideAndSmall(t *testing.T) {
	var said []netip.AddrPort
	for _, text := range []string{"[::ffff:198.19.0.1]:2377", "[2001:db8::1%any-text]:2377", "[::ffff:203.0.113.1]:2377", "203.0.113.1:2377"} {
		said = append(said, netip.MustParseAddrPort(text))
	}
	if got := fmt.Sprint(view(0, 0).UsableEndpoints(said)); got != "[[2001:db8::1]:2377 203.0.113.1:2377]" {
		t.Error(got)
	}
}
