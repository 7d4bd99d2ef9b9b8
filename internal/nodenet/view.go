package nodenet

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/network/underlay"
)

// Position identifies how recent a cluster state is. After a restore from a backup, the epoch increases and
// the raft index may decrease.
type Position struct {
	Epoch cluster.Epoch `json:",omitempty"`
	Index uint64        `json:",omitempty"`
}

func (p Position) before(o Position) bool {
	return cmp.Or(cmp.Compare(p.Epoch, o.Epoch), cmp.Compare(p.Index, o.Index)) < 0
}

// View is a node's knowledge of the WireGuard network. It is immutable.
type View struct {
	api.Underlay
	Position
	Addr    netip.Addr         // Addr is this node's IP address inside the WireGuard network.
	Metered bool               `json:",omitempty"`
	Peers   []api.UnderlayPeer // Peers is sorted by node ID.
	// Partial is true if only the relay nodes are up to date as of the cluster state version in Position. The
	// information about other peers may be older.
	Partial bool `json:",omitempty"`
}

// On reports whether the node is in a WireGuard network.
func (v View) On() bool { return v.Underlay.On() && v.Addr.IsValid() }

// Peer returns the WireGuard peer with the given node ID.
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

// viewOfState extracts the WireGuard network's settings and peers (View) from a node state that the leader sent.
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

// viewOfStore extracts the WireGuard network's settings and peers (View) from a manager's own store. It
// returns the zero View while the store does not contain that manager yet.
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

// withRelays returns the WireGuard peer list (View) updated with the relays that a manager has reported,
// unless the list is newer than the report. Other peers are kept, except peers whose IP address has since
// been assigned to a relay.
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

// sameNetwork reports whether two Views describe the same WireGuard network, regardless of which View is more recent.
func (v View) sameNetwork(o View) bool {
	return v.Underlay == o.Underlay && v.Addr == o.Addr && v.Metered == o.Metered && v.Epoch == o.Epoch &&
		slices.EqualFunc(v.Peers, o.Peers, func(a, b api.UnderlayPeer) bool {
			return a.NodeID == b.NodeID && a.Inside() == b.Inside() && a.Manager == b.Manager && a.Relay == b.Relay && a.Metered == b.Metered &&
				slices.Equal(a.Keys, b.Keys) && slices.Equal(a.Endpoints, b.Endpoints)
		})
}

// Contact is an address that the user specified to join, together with the node that last answered at that
// address. That node may not know that it is reachable at this address, and it may be the only node that this
// node can reach.
type Contact struct {
	Name string // host:port
	cluster.Via
}

// compile returns the configuration of the WireGuard device. introduced holds the keys that nodes have
// presented over TLS, by node ID.
func compile(v View, private wgtypes.Key, contacts []Contact, introduced map[string]string) underlay.Config {
	c := underlay.Config{Private: private, Addr: netip.PrefixFrom(v.Addr, v.Pool.Bits()), Port: v.Port, Metered: v.Metered}
	// Two nodes may present the same WireGuard key before the leader has confirmed it. A key can belong to
	// only one peer, and a manager takes precedence over a worker.
	peers := slices.Clone(v.Peers)
	slices.SortFunc(peers, func(a, b api.UnderlayPeer) int {
		return cmp.Or(first(a.Manager)-first(b.Manager), a.Addr.Compare(b.Addr))
	})
	taken := map[wgtypes.Key]bool{private.PublicKey(): true}
	for _, p := range peers {
		out := underlay.Peer{Addr: p.Addr, Relay: p.Relay, Metered: p.Metered}
		for _, text := range append([]string{introduced[p.NodeID]}, p.Keys...) {
			// Accept only the canonical encoding of a key. Keys are compared as text, so a different encoding
			// could duplicate another node's key.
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
		out.Endpoints = v.UsableEndpoints(outer)
		if len(out.Keys) > 0 {
			c.Peers = append(c.Peers, out)
		}
	}
	return c
}

// first returns a sort key that orders true before false.
func first(b bool) int {
	if b {
		return 0
	}
	return 1
}

// addrsOf returns the addresses outside the WireGuard network at which a peer's TLS port may be reachable.
func addrsOf(p api.UnderlayPeer, contacts []Contact) (addrs []string) {
	for _, c := range contacts {
		if c.NodeID == p.NodeID {
			addrs = append(addrs, c.Name, c.Addr.String()) // Include the IP address as well as the name, because DNS may be down.
		}
	}
	for _, e := range p.Endpoints {
		addrs = append(addrs, e.String())
	}
	return unique(addrs)
}

// unique removes duplicates and keeps the order.
func unique(all []string) (out []string) {
	for _, s := range all {
		if !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}
