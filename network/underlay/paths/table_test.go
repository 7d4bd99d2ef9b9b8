package paths

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/pion/stun/v3"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// pair returns two nodes at separate sites behind the given kinds of NAT, after the nodes have had time to
// connect to the relays.
func pair(t *testing.T, x, y natKind, relays int) (w *world, a, b *node) {
	w = newWorld(t)
	for range relays {
		w.addRelay()
	}
	a, b = w.add(w.site(x)), w.add(w.site(y))
	w.configure()
	w.run(time.Second)
	return w, a, b
}

func TestEveryPairOfNATs(t *testing.T) {
	kinds := []natKind{noNAT, fullCone, restricted, portRestricted, symmetric}
	for _, x := range kinds {
		for _, y := range kinds {
			t.Run(fmt.Sprint(x, " to ", y), func(t *testing.T) {
				want := api.PathDirect
				if strict := []natKind{portRestricted, symmetric}; slices.Contains(strict, x) && slices.Contains(strict, y) && (x == symmetric || y == symmetric) {
					want = api.PathRelay
				}
				for seed := range uint64(10) {
					w, a, b := pair(t, x, y, 1)
					w.loss, w.random = 0.02, rand.New(rand.NewPCG(seed, 0))
					w.run(time.Duration(seed) * 4 * time.Second) // the NAT mappings must survive this period without traffic
					w.until(a, b, want, 3*time.Second)
				}
			})
		}
	}
}

func TestNodesOfOneSiteUseTheirLAN(t *testing.T) {
	w := newWorld(t)
	relay, home := w.addRelay(), w.site(symmetric)
	a, b, stranger := w.add(home), w.add(home), w.add(w.site(symmetric))
	w.configure()
	w.until(a, b, api.PathDirect, time.Second)
	if got := a.path(b).Endpoint; got != b.local {
		t.Errorf("the path ends at %s, want %s", got, b.local)
	}
	// The unrelated node has the same private IP address as node a, so the connectivity checks that node b
	// sends to the unrelated node reach node a instead.
	w.until(b, stranger, api.PathRelay, time.Second)
	relay.dead = true
	w.run(time.Minute)
	w.until(a, b, api.PathDirect, time.Second)
}

func TestFailover(t *testing.T) {
	for name, c := range map[string]struct {
		nat           natKind
		before, after api.PathKind
		fault         func(w *world, a, b *node)
	}{
		"the relay dies": {symmetric, api.PathRelay, api.PathRelay, func(w *world, a, b *node) {
			w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.addr == a.path(b).Via })].dead = true
		}},
		"the direct path fails": {portRestricted, api.PathDirect, api.PathRelay, func(_ *world, a, _ *node) {
			a.site.kind = symmetric
			a.site.mappings[0].sent, a.site.mappings[0].inside = nil, netip.AddrPort{}
		}},
		"an address changes": {portRestricted, api.PathDirect, api.PathDirect, func(w *world, a, _ *node) { a.site.public = w.nextPublic() }},
		"both addresses change": {portRestricted, api.PathDirect, api.PathDirect, func(w *world, a, b *node) {
			a.site.public, b.site.public = w.nextPublic(), w.nextPublic()
		}},
		"a node moves to the other's site": {symmetric, api.PathRelay, api.PathDirect, func(w *world, a, b *node) {
			a.site, a.local = b.site, netip.MustParseAddrPort("192.168.1.77:2378")
			a.SetLocal(w.now, []netip.AddrPort{a.local})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b := pair(t, c.nat, c.nat, 2)
			w.loss = 0.02
			w.until(a, b, c.before, 3*time.Second)
			both := func() { b.send(a, data(100)) } // node b also sends packets on its own, as gossip does
			w.run(20*time.Second, talk(a, b), both)
			c.fault(w, a, b)
			w.run(200*time.Millisecond, talk(a, b), both) // deliver the packets that were already in transit
			start := w.now
			for a.got, b.got = nil, nil; len(a.got) == 0 || len(b.got) == 0; w.run(20*time.Millisecond, func() { a.send(b, data(100)) }, both) {
				if w.now.Sub(start) > 1300*time.Millisecond {
					t.Fatalf("no packets pass: %+v and %+v", a.path(b), b.path(a))
				}
			}
			t.Logf("packets pass after %s", w.now.Sub(start)+200*time.Millisecond)
			w.until(a, b, c.after, 3*time.Second)
		})
	}
}

func TestAnyNodeThatBothReachRelays(t *testing.T) {
	w, a, b := pair(t, symmetric, symmetric, 1)
	other := w.add(nil)
	w.configure()
	w.until(a, other, api.PathDirect, time.Second)
	w.until(b, other, api.PathDirect, time.Second)
	w.nodes[0].dead = true
	w.until(a, b, api.PathRelay, 3*time.Second)
	if via := a.path(b).Via; via != other.addr {
		t.Errorf("the relay is %s, want %s", via, other.addr)
	}
}

func TestAStreamWhereUDPIsBlocked(t *testing.T) {
	w, a, b := pair(t, portRestricted, portRestricted, 1)
	relay := w.nodes[0]
	if got := a.Unreached(w.now); got != nil {
		t.Fatalf("unreached: %v", got)
	}
	a.noUDP = true
	w.run(2*time.Second, talk(a, relay))
	if got := a.Unreached(w.now); !slices.Equal(got, []netip.Addr{relay.addr}) {
		t.Fatalf("unreached: %v", got)
	}
	end := w.connect(a, relay)
	w.until(a, relay, api.PathTCP, time.Second)
	w.until(b, a, api.PathRelay, time.Second)
	a.noUDP = false
	w.until(a, relay, api.PathDirect, 10*time.Second)
	if got := a.Unreached(w.now); got != nil {
		t.Fatalf("unreached: %v", got)
	}
	end()
	w.until(b, a, api.PathDirect, 10*time.Second)
}

func TestASlowLossyPathIsKept(t *testing.T) {
	w, a, b := pair(t, portRestricted, portRestricted, 1)
	w.delay, w.loss = 250*time.Millisecond, 0.05
	w.until(a, b, api.PathDirect, 5*time.Second)
	w.run(5*time.Minute, talk(a, b), func() {
		if p := a.path(b); p.Kind != api.PathDirect {
			t.Fatalf("the path is %+v", p)
		}
	})
	if p := a.path(b); p.RTT < 490*time.Millisecond || p.RTT > 510*time.Millisecond || p.Loss < 0.02 || p.Loss > 0.25 {
		t.Errorf("the path is %+v, want 500 ms and a tenth of the round trips lost", p)
	}
}

func TestLargePacketsPassNarrowPaths(t *testing.T) {
	for _, nat := range []natKind{portRestricted, symmetric} {
		w, a, b := pair(t, nat, nat, 1)
		w.run(time.Second, talk(a, b))
		large := data(MaxPacket - RelayHeader)
		passes := func() (bytesSent int) {
			w.run(4*time.Second, talk(a, b), func() { a.send(b, bytes.Clone(large)); b.send(a, bytes.Clone(large)) })
			w.run(time.Second)
			a.got, b.got, a.bytes = nil, nil, 0
			a.send(b, bytes.Clone(large))
			bytesSent = a.bytes
			b.send(a, bytes.Clone(large))
			w.run(time.Second)
			if len(a.got) != 1 || len(b.got) != 1 || !bytes.Equal(a.got[0], large) || !bytes.Equal(b.got[0], large) {
				t.Fatalf("%s, MTU %d: %d and %d packets came, or others", nat, a.mtu, len(a.got), len(b.got))
			}
			return bytesSent
		}
		passes()
		hop := b
		if nat == symmetric {
			hop = w.nodes[0]
		}
		for _, mtu := range []int{1280 - 28, 0} {
			a.mtu = mtu
			if passes(); a.path(hop).Narrow != (mtu > 0) {
				t.Errorf("%s, MTU %d: %+v", nat, mtu, a.path(hop))
			}
		}
	}
}

func TestHalvesInAnyOrder(t *testing.T) {
	first, second := data(MaxPacket), data(safePacket+1)
	halves := split([][]byte{first, second}, 65535)
	var w width
	var got [][]byte
	for _, i := range []int{3, 3, 0, 1, 2} {
		if whole := w.join(append(make([]byte, 0, MaxPacket), halves[i]...)); whole != nil {
			got = append(got, whole)
		}
	}
	if len(got) != 2 || !bytes.Equal(got[0], first) || !bytes.Equal(got[1], second) {
		t.Errorf("%d packets, or others", len(got))
	}
}

func TestIdleBytes(t *testing.T) {
	w, a, b := pair(t, portRestricted, portRestricted, 3)
	a.metered = true
	w.configure()
	w.run(time.Minute)
	a.bytes, b.bytes = 0, 0
	w.run(10 * time.Minute)
	if metered, plain := a.bytes/600, b.bytes/600; metered > 8 || plain > 3*8 {
		t.Errorf("%d bytes per second if metered, and %d if not; want at most 8 for each relay that is kept", metered, plain)
	}
	w.until(b, a, api.PathDirect, 3*time.Second)
	w.nodes[0].dead, w.nodes[1].dead = true, true
	w.run(time.Minute)
	w.until(w.nodes[2], a, api.PathDirect, time.Second)
}

// TestAnsweringAMeteredNodeChecksNothing checks that replying to a node on a metered connection does not
// trigger a path check. Otherwise each heartbeat of that node would cost an additional check.
func TestAnsweringAMeteredNodeChecksNothing(t *testing.T) {
	w, a, _ := pair(t, portRestricted, portRestricted, 1)
	relay := w.nodes[0]
	cost := func() int {
		w.configure()
		w.until(a, relay, api.PathDirect, time.Second)
		w.until(relay, a, api.PathDirect, time.Second)
		w.run(15 * time.Second)
		a.bytes = 0
		relay.send(a, data(100))
		w.run(100 * time.Millisecond)
		return a.bytes
	}
	usual := cost()
	a.metered = true
	if metered := cost(); metered >= usual {
		t.Errorf("a packet to a metered node costs %d bytes, and to another %d", metered, usual)
	}
}

func TestAPeerThatRestartsIsForgotten(t *testing.T) {
	w, a, b := pair(t, portRestricted, portRestricted, 1)
	w.until(a, b, api.PathDirect, time.Second)
	b.Table, a.actions = New(b), nil
	w.configure(b)
	w.run(time.Second, func() { a.send(b, data(100)) })
	key := b.private.PublicKey()
	if want := []Action{{Peer: b.addr, Remove: key}, {Peer: b.addr, Add: key}, {Peer: b.addr, Handshake: key}}; !slices.Equal(a.actions, want) {
		t.Errorf("actions: %v, want %v", a.actions, want)
	}
}

func TestBothChangeTheirKeysBeforeTheManagersSaySo(t *testing.T) {
	w, a, b := pair(t, portRestricted, portRestricted, 1)
	w.until(a, b, api.PathDirect, time.Second)
	nextA, nextB := newKey(t), newKey(t)
	a.next, b.next = []Key{nextA.PublicKey()}, []Key{nextB.PublicKey()}
	w.configure()
	for n, next := range map[*node]Key{a: nextA, b: nextB} {
		was := n.private
		n.private = next
		c := Config{Private: next, Addr: n.self}
		for _, p := range n.peers {
			c.Peers = append(c.Peers, p.Peer)
		}
		n.Set(w.now, c)
		n.private = was
	}
	w.run(time.Second, talk(a, b))
	for n, next := range map[*node]Key{a: nextA, b: nextB} {
		for _, other := range w.nodes {
			if other != n && other.peers[n.addr].key != next.PublicKey() {
				t.Errorf("%s still uses the last key of %s", other.addr, n.addr)
			}
		}
	}
}

func TestAKeyBelongsToWhoHasIt(t *testing.T) {
	w := newWorld(t)
	thief, a, b := w.add(nil), w.add(nil), w.add(nil)
	thief.private, thief.dead = b.private, true
	w.configure(a)
	w.nodes = w.nodes[1:]
	w.configure(b)
	w.until(b, a, api.PathDirect, time.Second)
	if holder := a.holders[b.private.PublicKey()]; holder.Addr != b.addr {
		t.Errorf("the key is %s's", holder.Addr)
	}
}

// TestAKeyOfZerosIsNone checks that an all-zero key is treated as no key, because a node may report any value
// as its keys.
func TestAKeyOfZerosIsNone(t *testing.T) {
	w := newWorld(t)
	a, b := w.add(nil), w.add(nil)
	b.next = []Key{{}}
	w.configure()
	w.until(a, b, api.PathDirect, time.Second)
	a.actions = nil
	a.Set(w.now, Config{Private: a.private, Addr: a.self, Peers: []Peer{{Addr: b.addr, Keys: []Key{{}}}}})
	w.run(time.Millisecond)
	if want := []Action{{Peer: b.addr, Remove: b.private.PublicKey()}}; !slices.Equal(a.actions, want) {
		t.Errorf("actions: %v, want %v", a.actions, want)
	}
}

func TestNothingCanBeAddedToAMessage(t *testing.T) {
	secret := []byte("secret")
	s := &stun.Message{Raw: message{session: 1}.encode(secret)}
	if err := s.Decode(); err != nil {
		t.Fatal(err)
	}
	s.Add(attrCandidates, inverted([]byte{6, 203, 0, 113, 200, 1, 0}))
	s.Add(stun.AttrMessageIntegrity, make([]byte, 20))
	if m, authentic, ok := decode(s.Raw); ok && authentic(secret) {
		t.Errorf("it is authentic with the candidates %v", m.candidates)
	}
}

func TestALostHandshakeIsRepeated(t *testing.T) {
	w, a, b := pair(t, noNAT, noNAT, 0)
	w.until(a, b, api.PathDirect, time.Second)
	initiation := append([]byte{typeInitiation}, make([]byte, 147)...)
	w.run(time.Second)
	a.actions, a.got, b.got = nil, nil, nil
	a.send(b, bytes.Clone(initiation))
	b.send(a, bytes.Clone(initiation))
	w.run(350 * time.Millisecond)
	if len(a.got) != 0 || len(b.got) != 1 {
		t.Errorf("of two handshakes at once, %d and %d arrived; want only that of the lower address", len(a.got), len(b.got))
	}
	if len(a.actions) != 1 || a.actions[0].Handshake != b.private.PublicKey() {
		t.Errorf("actions: %v", a.actions)
	}
	b.actions = nil
	w.run(3*time.Second, func() { b.send(a, data(100)) })
	if !slices.ContainsFunc(b.actions, func(x Action) bool { return x.Remove == a.private.PublicKey() }) {
		t.Errorf("a peer that refuses three handshakes must forget the time of the last; actions: %v", b.actions)
	}
	a.send(b, data(100))
	a.actions = nil
	if w.run(5 * time.Second); len(a.actions) > 0 {
		t.Errorf("actions with a session: %v", a.actions)
	}
}

func TestARelayedHandshakeNamesItsSender(t *testing.T) {
	w, a, b := pair(t, symmetric, symmetric, 1)
	relay := w.nodes[0]
	w.until(a, b, api.PathRelay, time.Second)
	for _, from := range []*node{a, relay} {
		from.send(b, append([]byte{typeInitiation}, make([]byte, 147)...))
	}
	if w.run(100 * time.Millisecond); !slices.Equal(b.relayed, []netip.Addr{a.addr}) {
		t.Errorf("relayed handshakes came from %v, want %s", b.relayed, a.addr)
	}
}

func TestASessionThatThePeerHasDroppedIsRenewed(t *testing.T) {
	w, a, b := pair(t, noNAT, noNAT, 0)
	w.until(a, b, api.PathDirect, time.Second)
	a.actions = nil
	for range 3 { // the last packet of each exchange gets no reply
		w.run(3*time.Second, talk(a, b))
		w.run(time.Second)
		a.send(b, data(100))
		w.run(time.Minute)
	}
	if len(a.actions) > 0 {
		t.Fatalf("actions while data is answered: %v", a.actions)
	}
	w.run(5*time.Second, func() { a.send(b, data(100)) })
	if want := []Action{{Peer: b.addr, Handshake: b.private.PublicKey()}}; !slices.Equal(a.actions, want) {
		t.Errorf("actions: %v, want %v", a.actions, want)
	}
}

// TestStrangersGetNothing replays packets of cluster members to a relay from an unknown IP address, and
// checks that the relay does not respond.
func TestStrangersGetNothing(t *testing.T) {
	w, a, b := pair(t, symmetric, symmetric, 1)
	relay, stranger := w.nodes[0], netip.MustParseAddrPort("203.0.113.200:1")
	var recorded [][]byte
	w.run(7*time.Second, talk(a, b), func() {
		for _, f := range w.flying {
			recorded = append(recorded, f.data)
		}
	})
	w.run(time.Second)
	was := relay.path(a).Endpoint
	a.got, b.got = nil, nil
	for _, packet := range recorded {
		relay.receive(packet, stranger)
	}
	w.run(time.Second)
	if is := relay.path(a).Endpoint; is != was || len(a.got)+len(b.got) > 0 {
		t.Errorf("the path to a ends at %s, was %s; %d packets were passed on", is, was, len(a.got)+len(b.got))
	}

	w.nodes = slices.DeleteFunc(w.nodes, func(n *node) bool { return n == a })
	w.configure()
	w.nodes = append(w.nodes, a)
	if w.run(5*time.Second, func() { a.send(b, data(100)) }); len(b.got) > 0 || a.path(relay).Kind != api.PathNone {
		t.Errorf("a node that was removed has the path %+v, and %d of its packets were passed on", a.path(relay), len(b.got))
	}
}

func FuzzReceive(f *testing.F) {
	w := newWorld(f)
	relay, a, b := w.addRelay(), w.add(nil), w.add(nil)
	w.configure()
	w.run(time.Second, talk(a, b))
	f.Add(wrap(data(32), b.addr))
	f.Add(split([][]byte{data(MaxPacket)}, 1)[1])
	check := message{from: a.addr, session: 1, candidates: []netip.AddrPort{a.local}}.encode(a.secret(a.peers[relay.addr], relay.private.PublicKey()))
	f.Add(check)
	f.Add(append([]byte{typeForwarded, 0, 0, 0, 198, 19, 0, 3}, check...))
	f.Fuzz(func(t *testing.T, packet []byte) {
		relay.receive(packet, a.local)
		if m, _, ok := decode(packet); ok && len(m.candidates) > maxCandidates {
			t.Errorf("%d candidates", len(m.candidates))
		}
		relay.got, w.flying = nil, nil
	})
}
