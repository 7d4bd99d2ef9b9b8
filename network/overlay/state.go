package overlay

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"shoal/internal/api"
	"shoal/network/netkit"
	"shoal/network/wireguard"
)

// State is the desired kernel configuration for the cluster's networks.
type State struct {
	Family   netkit.Family // of the subnets and the firewall
	Networks []Network     // by ID
	// IPv6 has the networks with IPv6 again, with their IPv6 subnets: see ipv6.
	IPv6   []Network
	Tunnel Tunnel
	// Keys are this node's, for encrypted networks. They do not come from the managers.
	Keys    Keys
	Daemons Daemons
	// Host is this node's address. Where HidesClients is set, containers on the engine's own bridges
	// are seen with it.
	Host         netip.Addr
	HidesClients bool
	// Shared are subnets inside a larger range that this host also uses, such as its LAN.
	// Of those, it owns only the addresses of its containers.
	Shared []netip.Prefix
}

// Daemons are the ports of the cluster's daemons, which containers must not reach.
type Daemons struct {
	Own   uint16           // this node's; zero if unknown
	Peers []netip.AddrPort // other nodes', sorted
}

// Keys are this node's WireGuard keys.
type Keys struct {
	Private wireguard.Key   // zero: it cannot encrypt
	Own     []wireguard.Key // public keys that others may know, Private's first
}

// Network is one network that has containers here.
type Network struct {
	ID       string
	Subnets  []netip.Prefix
	Internal bool // no access to the outside
	Ingress  bool // published ports lead here
	// Encrypted reports whether packets reach other nodes through the encrypted tunnel or
	// not at all.
	Encrypted bool
	// Grounds are the ranges of an encrypted network's future subnets: this node may not
	// know the latest one yet.
	Grounds []netip.Prefix
}

// Tunnel connects this node to the others. Without peers there is none.
type Tunnel struct {
	Local netip.Addr // where others send to; behind NAT, no address of this host
	// Second takes the place of an IPv4 address for peers with IPv6 alone; zero if there are none.
	Second  netip.Addr
	Former  netip.Addr // see Peer
	Port    uint16     // UDP, the same on every node
	Peers   []Peer     // by address
	Remotes []Remote   // by address
}

// Peer is another node's end of the tunnel. Its address alone identifies it: a node that
// left may stay listed for a while, and its address may be reused.
type Peer struct {
	Addr netip.Addr
	// Former takes the place of Addr as its identity, if Addr is its second address, or it has moved to a
	// WireGuard network between the nodes. Until all have, its packets may also come from Also.
	Former, Also netip.Addr
	Mark         uint32 // of packets that came in by this node, and its routing table
	Zone         uint16 // of its connections; two nodes may share one
	// Key is the public key in use, zero if there is none. Next is the one that it will
	// use, Last the previous one.
	Key, Next, Last wireguard.Key
}

func (p Peer) keys() [3]wireguard.Key { return [...]wireguard.Key{p.Key, p.Next, p.Last} }

// identity returns the address that determines a tunnel's MAC, and with it mark and zone.
func (p Peer) identity() netip.Addr   { return cmp.Or(p.Former, p.Addr) }
func (t Tunnel) identity() netip.Addr { return cmp.Or(t.Former, t.Local) }

// also returns the other address of a node whose cluster is moving to a WireGuard network; zero otherwise.
func also(p api.Peer) netip.Addr {
	switch {
	case p.Underlay.Step == "":
		return netip.Addr{}
	case p.DataPath == p.Underlay.Addr:
		return p.Underlay.Former
	}
	return p.Underlay.Addr
}

// hop returns the next hop of routes to the peer: its address, or for IPv6, one from a range that no
// host uses. The tunnel's entry for it leads to the address.
func (p Peer) hop() netip.Addr {
	if p.Addr.Is4() {
		return p.Addr
	}
	return netip.AddrFrom4([4]byte{240, byte(p.Mark >> 24), byte(p.Mark >> 8), byte(p.Mark)})
}

// Remote is the address of a task on a peer.
type Remote struct {
	Addr, Via netip.Addr
	Encrypted bool       // in an encrypted network
	IPv6      netip.Addr // zero if it has none
}

// defaultPort applies if the managers send none.
const defaultPort = 4789

// Compile returns the kernel state for a node's state. Equal states compile to equal ones.
func Compile(state *api.NodeState) State {
	s := State{Family: netkit.IPv4, Tunnel: compileTunnel(state), Daemons: compileDaemons(state), Host: state.Node.ReplyAddr(), HidesClients: dropsAnswers(state.Node)}
	for _, n := range state.Networks {
		net := Network{ID: n.ID, Internal: n.Spec.Internal, Ingress: n.Spec.Ingress, Encrypted: n.Encrypted()}
		for _, sub := range n.Subnets {
			if sub.Prefix.Addr().Is4() {
				net.Subnets = append(net.Subnets, sub.Prefix.Masked())
				if state.Node != nil && state.Node.Surrounds(sub.Prefix, state.AddrPools) {
					s.Shared = append(s.Shared, sub.Prefix.Masked())
				}
			}
		}
		if net.Encrypted {
			net.Grounds = n.GrowthRanges(state.AddrPools)
		}
		slices.SortFunc(net.Subnets, comparePrefixes)
		if net.Subnets = slices.Compact(net.Subnets); len(net.Subnets) > 0 {
			s.Networks = append(s.Networks, net)
		}
		if n.IPv6.IsValid() {
			s.IPv6 = append(s.IPv6, ipv6Network(n, net))
		}
	}
	slices.SortFunc(s.IPv6, func(a, b Network) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(s.Networks, func(a, b Network) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(s.Shared, comparePrefixes)
	return s
}

// dropsAnswers reports whether a node's engine drops what reaches containers on its bridges by another
// way, as engines do from 28 on. A version that is not known yet, or is no number, as of development
// builds, counts as one that does: such a container would get no answers otherwise.
func dropsAnswers(n *api.Node) bool {
	if n == nil {
		return false
	}
	major, _, _ := strings.Cut(n.Description.Engine.EngineVersion, ".")
	number, err := strconv.Atoi(major)
	return err != nil || number >= 28
}

func compileTunnel(state *api.NodeState) Tunnel {
	t := Tunnel{Port: defaultPort}
	if state.DataPathPort != 0 {
		t.Port = uint16(state.DataPathPort)
	}
	if state.Node != nil {
		t.Local, _ = netip.ParseAddr(state.Node.DataPath)
		t.Former = state.Node.Underlay.Former
	}
	if !usable(t.Local) {
		return Tunnel{}
	}
	var records []record
	own := state.Node.Addrs()
	for id, p := range state.Peers {
		at := own.TunnelTo(api.NodeAddrs{DataPath: p.DataPath, Second: p.Second})
		if !usable(at) || at == t.Local || at == own.Second.DataPath {
			continue
		}
		peer := Peer{
			Addr: at, Former: p.Underlay.Former, Also: also(p),
			Key: parseKey(p.WireGuard.Key), Next: parseKey(p.WireGuard.Next), Last: parseKey(p.WireGuard.Last),
		}
		if at != p.DataPath {
			peer.Former = cmp.Or(peer.Former, p.DataPath)
		}
		if at.Is4() != t.Local.Is4() {
			t.Second = own.Second.DataPath
		}
		records = append(records, record{id, p.Down, peer})
	}
	if len(records) == 0 {
		return Tunnel{}
	}
	records = oneForEachMAC(records)
	dropReusedKeys(records)
	ends := make(map[string]netip.Addr, len(records)) // by node ID
	for _, r := range records {
		ends[r.id] = r.Addr
	}
	slices.SortFunc(records, record.compare)
	t.Remotes = make([]Remote, 0, len(state.Remotes))
	for _, r := range records {
		if last := len(t.Peers) - 1; last < 0 || t.Peers[last].Addr != r.Addr {
			t.Peers = append(t.Peers, r.Peer)
		}
	}
	mark(t.Peers)
	for _, r := range state.Remotes {
		via, known := ends[r.NodeID]
		for _, at := range r.Networks {
			if n := state.Networks[at.NetworkID]; known && n != nil && at.Addr.Addr().Is4() {
				t.Remotes = append(t.Remotes, Remote{at.Addr.Addr(), via, n.Encrypted(), at.IPv6(n)})
			}
		}
	}
	t.Remotes = byAddress(t.Remotes)
	return t
}

// byAddress sorts remotes. There may be many thousands, of which a few change at a time, so
// it sorts numbers. Managers never assign an address twice; if they did, all nodes would
// choose the same task.
func byAddress(all []Remote) []Remote {
	order := make([]uint64, len(all)) // address, then index
	for i, r := range all {
		a := r.Addr.As4()
		order[i] = uint64(binary.BigEndian.Uint32(a[:]))<<32 | uint64(i)
	}
	slices.Sort(order)
	out := make([]Remote, 0, len(all))
	for _, o := range order {
		r := all[uint32(o)]
		switch n := len(out); {
		case n == 0 || out[n-1].Addr != r.Addr:
			out = append(out, r)
		case r.Via.Less(out[n-1].Via):
			out[n-1] = r
		}
	}
	return out
}

// record is a node as managers list it. They may list several at one address, such as a
// node that left and joined again.
type record struct {
	id   string
	down bool
	Peer
}

// compare sorts by address, and puts the preferred record of an address first.
func (r record) compare(other record) int {
	return cmp.Or(r.Addr.Compare(other.Addr), r.prefer(other))
}

// prefer sorts a node that is up first, then one that has a key.
func (r record) prefer(other record) int {
	there := 0
	if r.down != other.down {
		if there = -1; r.down {
			there = 1
		}
	}
	return cmp.Or(there, bytes.Compare(other.Key[:], r.Key[:]), r.Addr.Compare(other.Addr))
}

// dropReusedKeys takes the keys from a node that is down if one that is up has any of them, as when a host joined
// again with another address. WireGuard leads a key to one address.
func dropReusedKeys(records []record) {
	down := map[wireguard.Key][]*record{}
	for i, r := range records {
		for _, k := range r.keys() {
			if r.down && k != (wireguard.Key{}) {
				down[k] = append(down[k], &records[i])
			}
		}
	}
	for _, r := range records {
		if r.down {
			continue
		}
		for _, k := range r.keys() {
			for _, old := range down[k] {
				old.Key, old.Next, old.Last = wireguard.Key{}, wireguard.Key{}, wireguard.Key{}
			}
		}
	}
}

func compileDaemons(state *api.NodeState) (d Daemons) {
	if state.Node != nil {
		own, _ := netip.ParseAddrPort(state.Node.Addr) // zero if the node has not reported one
		d.Own = own.Port()
	}
	for _, p := range state.Peers {
		if at, err := netip.ParseAddrPort(p.Addr); err == nil {
			d.Peers = append(d.Peers, netip.AddrPortFrom(at.Addr().Unmap(), at.Port()))
		}
		if p.Second.Addr.Addr().Is4() { // the ports are closed on all IPv6 addresses
			d.Peers = append(d.Peers, p.Second.Addr)
		}
	}
	slices.SortFunc(d.Peers, netip.AddrPort.Compare)
	d.Peers = slices.Compact(d.Peers)
	return d
}

// parseKey returns zero for an invalid key: that node is then unreachable on encrypted
// networks.
func parseKey(s string) wireguard.Key {
	if s == "" {
		return wireguard.Key{}
	}
	k, err := wgtypes.ParseKey(s)
	if err != nil {
		return wireguard.Key{}
	}
	return k
}

// usable reports whether a tunnel can end at an address.
func usable(a netip.Addr) bool {
	return a.IsValid() && !a.Is4In6() && !a.IsUnspecified() && !a.IsLoopback() && !a.IsMulticast() && (a.Is4() || !a.IsLinkLocalUnicast())
}

// mark derives peers' marks from their addresses, so that the marks of open connections
// stay valid when the daemon restarts. On a collision, the later peer takes the next free
// mark. There are fewer zones than marks: for two nodes that share a zone it is as if there
// were none.
func mark(peers []Peer) {
	const zones = 1<<16 - 1 // zone 0 is for all other connections
	taken := map[uint32]bool{}
	for i := range peers {
		h := fnv.New64a()
		_, _ = h.Write(peers[i].identity().AsSlice())
		n := uint32(binary.BigEndian.Uint64(h.Sum(nil)) % netkit.Marks)
		for taken[n] {
			n = (n + 1) % netkit.Marks
		}
		taken[n] = true
		peers[i].Mark, peers[i].Zone = netkit.Mark(n), uint16(n%zones)+1
	}
}

// subnets lists the subnets of the networks that pick selects.
func (s State) subnets(pick func(Network) bool) []netip.Prefix {
	var out []netip.Prefix
	for _, n := range s.Networks {
		if pick(n) {
			out = append(out, n.Subnets...)
		}
	}
	slices.SortFunc(out, comparePrefixes)
	return slices.Compact(out)
}

// held lists the subnets that this host owns as a whole.
func (s State) held() []netip.Prefix {
	return slices.DeleteFunc(s.subnets(all), func(p netip.Prefix) bool { return slices.Contains(s.Shared, p) })
}

// grounds lists the growth ranges of all networks.
func (s State) grounds() []netip.Prefix {
	var out []netip.Prefix
	for _, n := range s.Networks {
		out = append(out, n.Grounds...)
	}
	slices.SortFunc(out, comparePrefixes)
	// The ranges of two networks are equal or disjoint: see api.Network.
	return slices.Compact(out)
}

func comparePrefixes(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}

func all(Network) bool        { return true }
func internal(n Network) bool { return n.Internal }
func outgoing(n Network) bool { return !n.Internal }
func ingress(n Network) bool  { return n.Ingress }

// listed reports whether this node is told of all tasks on a network that it has itself. On the
// ingress network, it is told only of those that it may send clients to.
func listed(n Network) bool { return !n.Ingress }

func encrypted(n Network) bool { return n.Encrypted }

// encrypts reports whether the state needs the encrypted tunnel and can have it.
func (s State) encrypts() bool {
	return s.Keys.Private != wireguard.Key{} && slices.ContainsFunc(s.Networks, encrypted) &&
		slices.ContainsFunc(s.Tunnel.Peers, func(p Peer) bool { return p.Key != wireguard.Key{} })
}

// clientsEncrypted reports whether clients of published ports, and the replies to them, use
// the encrypted tunnel between nodes.
func (s State) clientsEncrypted() bool {
	return slices.ContainsFunc(s.Networks, func(n Network) bool { return n.Ingress && n.Encrypted })
}

// equal compares two states except for remotes: all that the firewall depends on, and
// everything else but the routes to tasks.
func equal(a, b State) bool {
	return a.Family == b.Family && a.Host == b.Host && a.HidesClients == b.HidesClients && a.Daemons.Own == b.Daemons.Own && slices.Equal(a.Daemons.Peers, b.Daemons.Peers) &&
		slices.Equal(a.Shared, b.Shared) && a.Keys.Private == b.Keys.Private && slices.Equal(a.Keys.Own, b.Keys.Own) &&
		a.Tunnel.Local == b.Tunnel.Local && a.Tunnel.Second == b.Tunnel.Second && a.Tunnel.Former == b.Tunnel.Former && a.Tunnel.Port == b.Tunnel.Port && slices.Equal(a.Tunnel.Peers, b.Tunnel.Peers) &&
		slices.EqualFunc(a.Networks, b.Networks, sameNetwork) && slices.EqualFunc(a.IPv6, b.IPv6, sameNetwork)
}

func sameNetwork(x, y Network) bool {
	return x.ID == y.ID && x.Internal == y.Internal && x.Ingress == y.Ingress && x.Encrypted == y.Encrypted && slices.Equal(x.Subnets, y.Subnets) &&
		slices.Equal(x.Grounds, y.Grounds)
}
