package nodenet

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"shoal/cluster"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/network/underlay"
)

// Position says how new a state of the cluster is. After a restore, the epoch rises and the index may fall.
type Position struct {
	Epoch cluster.Epoch `json:",omitempty"`
	Index uint64        `json:",omitempty"`
}

func (p Position) before(o Position) bool {
	return cmp.Or(cmp.Compare(p.Epoch, o.Epoch), cmp.Compare(p.Index, o.Index)) < 0
}

// View is what a node knows of the network. It is immutable.
type View struct {
	api.Underlay
	Position
	Addr    netip.Addr         // this node's, inside
	Metered bool               `json:",omitempty"`
	Peers   []api.UnderlayPeer // by node ID
	// Partial is set if only the relays are as of Position.
	Partial bool `json:",omitempty"`
}

// On reports whether the node is in such a network.
func (v View) On() bool { return v.Underlay.On() && v.Addr.IsValid() }

// Peer returns another node.
func (v View) Peer(nodeID string) (api.UnderlayPeer, bool) {
	i, ok := slices.BinarySearchFunc(v.Peers, nodeID, func(p api.UnderlayPeer, id string) int { return strings.Compare(p.NodeID, id) })
	if !ok {
		return api.UnderlayPeer{}, false
	}
	return v.Peers[i], true
}

func sorted(peers []api.UnderlayPeer) []api.UnderlayPeer {
	slices.SortFunc(peers, func(a, b api.UnderlayPeer) int { return strings.Compare(a.NodeID, b.NodeID) })
	return peers
}

func newView(u api.Underlay, at Position, self *api.Node) View {
	return View{Underlay: u, Position: at, Addr: self.Underlay.Addr, Metered: self.Metered()}
}

// viewOfState returns the view in a state that the leader sent.
func viewOfState(s *api.NodeState, epoch cluster.Epoch) View {
	v := newView(s.Underlay, Position{epoch, s.Index}, s.Node)
	if !v.On() {
		return View{}
	}
	for _, p := range s.Peers {
		if p, ok := p.UnderlayPeer(); ok {
			v.Peers = append(v.Peers, p)
		}
	}
	sorted(v.Peers)
	return v
}

// viewOfStore returns the view in a manager's own state; the zero one while that lacks the manager.
func viewOfStore(s *store.View, epoch cluster.Epoch, nodeID string) View {
	c := s.Cluster()
	self, ok := s.Nodes.Get(nodeID)
	if c == nil || !ok || !c.Underlay.On() {
		return View{}
	}
	v := newView(c.Underlay, Position{epoch, s.Index}, self)
	for n := range s.Nodes.All() {
		if p, ok := n.UnderlayPeer(); ok && n.ID != nodeID {
			v.Peers = append(v.Peers, p)
		}
	}
	sorted(v.Peers)
	return v
}

// withRelays returns the view with the relays that a manager has named, unless it is newer. Other peers
// stay, except those whose address a relay has got since.
func (v View) withRelays(at Position, relays []api.UnderlayPeer) View {
	if at.before(v.Position) {
		return v
	}
	relays = slices.DeleteFunc(slices.Clone(relays), func(p api.UnderlayPeer) bool { return p.Addr == v.Addr || !v.Pool.Contains(p.Addr) })
	peers := slices.Clone(relays)
	for _, p := range v.Peers {
		if !slices.ContainsFunc(relays, func(r api.UnderlayPeer) bool { return r.NodeID == p.NodeID || r.Addr == p.Addr }) {
			p.Manager, p.Relay = false, false
			peers = append(peers, p)
		}
	}
	v.Position, v.Peers, v.Partial = at, sorted(peers), true
	return v
}

// sameNetwork reports whether two views differ at most in how new they are.
func (v View) sameNetwork(o View) bool {
	return v.Underlay == o.Underlay && v.Addr == o.Addr && v.Metered == o.Metered && v.Epoch == o.Epoch &&
		slices.EqualFunc(v.Peers, o.Peers, func(a, b api.UnderlayPeer) bool {
			return a.NodeID == b.NodeID && a.Inside() == b.Inside() && a.Manager == b.Manager && a.Relay == b.Relay && a.Metered == b.Metered &&
				slices.Equal(a.Keys, b.Keys) && slices.Equal(a.Endpoints, b.Endpoints)
		})
}

// Contact is an address that the user gave to join, with the node that answered there last. That node may
// not know this address itself, and may be the only one that this node reaches.
type Contact struct {
	Name string // host:port
	cluster.Via
}

// compile returns the device's configuration. introduced has keys that nodes have shown over TLS, by node ID.
func compile(v View, private wgtypes.Key, contacts []Contact, introduced map[string]string) underlay.Config {
	c := underlay.Config{Private: private, Addr: netip.PrefixFrom(v.Addr, v.Pool.Bits()), Port: v.Port, Metered: v.Metered}
	// Two nodes may show the same key before the leader names it. Only one can have it: a manager before a worker.
	peers := slices.Clone(v.Peers)
	slices.SortFunc(peers, func(a, b api.UnderlayPeer) int {
		return cmp.Or(first(a.Manager)-first(b.Manager), a.Addr.Compare(b.Addr))
	})
	taken := map[wgtypes.Key]bool{private.PublicKey(): true}
	for _, p := range peers {
		out := underlay.Peer{Addr: p.Addr, Relay: p.Relay, Metered: p.Metered}
		for _, text := range append([]string{introduced[p.NodeID]}, p.Keys...) {
			// Keys are compared as text, so another spelling could be that of another node's.
			if key, err := wgtypes.ParseKey(text); err == nil && key.String() == text && !taken[key] {
				taken[key], out.Keys = true, append(out.Keys, key)
			}
		}
		var outer []netip.AddrPort
		for _, known := range contacts {
			if known.NodeID == p.NodeID {
				outer, out.Relay = append(outer, netip.AddrPortFrom(known.Addr.Addr(), v.Port)), true
			}
		}
		for _, e := range p.Endpoints {
			outer = append(outer, netip.AddrPortFrom(e.Addr(), v.Port))
		}
		if out.Endpoints = v.UsableEndpoints(outer); len(out.Keys) > 0 {
			c.Peers = append(c.Peers, out)
		}
	}
	return c
}

// first orders true before false.
func first(b bool) int {
	if b {
		return 0
	}
	return 1
}

// addrsOf returns where a peer's TLS port may be outside.
func addrsOf(p api.UnderlayPeer, contacts []Contact) (addrs []string) {
	for _, c := range contacts {
		if c.NodeID == p.NodeID {
			addrs = append(addrs, c.Name, c.Addr.String()) // DNS may be what is down
		}
	}
	for _, e := range p.Endpoints {
		addrs = append(addrs, e.String())
	}
	return unique(addrs)
}

// unique removes repetitions, and keeps the order.
func unique(all []string) (out []string) {
	for _, s := range all {
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}
