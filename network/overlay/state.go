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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// State is the desired kernel configuration for the cluster's networks.
type State struct {
	Family   netkit.Family // the IP version of the subnets and the firewall
	Networks []Network     // sorted by ID
	// IPv6 lists the networks that have IPv6 a second time, with their IPv6 subnets; see the ipv6 method.
	IPv6   []Network
	Tunnel Tunnel
	// Keys are this node's WireGuard keys for encrypted networks. They do not come from the managers.
	Keys    Keys
	Daemons Daemons
	// Host is this node's IP address. If HidesClients is true, tasks see this address as the source of
	// connections from containers on the engine's local bridges.
	Host         netip.Addr
	HidesClients bool
	// PrivateSource makes tasks see the reverse proxy at an address in api.PrivateSourceRange.
	PrivateSource bool
	// Shared lists the subnets that lie inside a larger range that this host also uses, such as its LAN. In
	// these subnets, the host owns only the addresses of its own containers.
	Shared []netip.Prefix
	// Confined lists the addresses, of both IP versions, of the tasks that may not open outbound connections.
	Confined []netip.Addr
}

// Daemons holds the listen ports of the cluster's daemons, which containers must not be able to reach.
type Daemons struct {
	Own   uint16           // the port of this node's daemon; zero if unknown
	Peers []netip.AddrPort // the addresses of the other nodes' daemons, sorted
}

// Keys are this node's WireGuard keys.
type Keys struct {
	Private wireguard.Key   // zero if this node cannot encrypt
	Own     []wireguard.Key // this node's public keys that other nodes may know, starting with the public key for Private
}

// Network is a cluster network that has containers on this node.
type Network struct {
	ID       string
	Subnets  []netip.Prefix
	Internal bool // the network has no outbound access
	Ingress  bool // the network carries the traffic of published ports
	// Encrypted is true if the network's packets may reach other nodes only through the encrypted tunnel.
	Encrypted bool
	// Grounds are the growth ranges that an encrypted network's future subnets are allocated from. They
	// matter because this node may not know the newest subnet yet.
	Grounds []netip.Prefix
}

// Tunnel describes the overlay tunnel from this node to the other nodes. If there are no peers, no tunnel exists.
type Tunnel struct {
	Local netip.Addr // the address that other nodes send to; behind NAT, this host does not have that address
	// Second is the local address that is used instead of an IPv4 address for IPv6-only peers. It is zero if
	// there are no such peers.
	Second netip.Addr
	// Former, if set, is the IP address by which other nodes identify this node's tunnel instead of Local;
	// see Peer.Former.
	Former  netip.Addr
	Port    uint16   // the UDP port, which is the same on every node
	Peers   []Peer   // sorted by address
	Remotes []Remote // sorted by address
}

// Peer is another node's tunnel endpoint. It is identified by its address alone, because a node that has left
// may stay listed for a while and a new node may reuse its address.
type Peer struct {
	Addr netip.Addr
	// Former is the IP address that identifies the peer if Addr does not. This is the case if Addr is the
	// peer's address in its second IP version, or if the peer has migrated to a WireGuard network between the
	// nodes. Also is an additional source address that the peer's packets may have until all nodes have
	// migrated.
	Former, Also netip.Addr
	Mark         uint32 // the firewall mark for packets that entered through this peer; also the number of its routing table
	Zone         uint16 // the conntrack zone for this peer's connections; two nodes may share a zone
	// Key is the peer's current WireGuard public key, or zero if it has none. Next is the key that the peer
	// will use next, and Last is its previous key.
	Key, Next, Last wireguard.Key
}

func (p Peer) keys() [3]wireguard.Key { return [...]wireguard.Key{p.Key, p.Next, p.Last} }

// identity returns the IP address from which the peer's tunnel MAC address, firewall mark and conntrack zone
// are derived.
func (p Peer) identity() netip.Addr   { return cmp.Or(p.Former, p.Addr) }
func (t Tunnel) identity() netip.Addr { return cmp.Or(t.Former, t.Local) }

// also returns a node's alternative address while its cluster is moving to a WireGuard network, and the zero
// address otherwise.
func also(p api.Peer) netip.Addr {
	switch {
	case p.Underlay.Step == "":
		return netip.Addr{}
	case p.DataPath == p.Underlay.Addr:
		return p.Underlay.Former
	}
	return p.Underlay.Addr
}

// hop returns the next hop for routes to the peer. This is the peer's IPv4 address or, for an IPv6 peer, a
// placeholder address from a range that no host uses. The tunnel's neighbor and forwarding entries map the
// next hop to the peer's real address.
func (p Peer) hop() netip.Addr {
	if p.Addr.Is4() {
		return p.Addr
	}
	return netip.AddrFrom4([4]byte{240, byte(p.Mark >> 24), byte(p.Mark >> 8), byte(p.Mark)})
}

// Remote is the IP address of a task on another node, with the address of that node.
type Remote struct {
	Addr, Via netip.Addr
	Encrypted bool       // the task's address is in an encrypted network
	IPv6      netip.Addr // zero if the task has no IPv6 address
}

// defaultPort is the tunnel's UDP port if the managers do not specify one.
const defaultPort = 4789

// Compile returns the desired kernel configuration for a node state. Equal node states compile to equal results.
func Compile(state *api.NodeState) State {
	s := State{
		Family:        netkit.IPv4,
		Tunnel:        compileTunnel(state),
		Daemons:       compileDaemons(state),
		Host:          state.Node.ReplyAddr(),
		HidesClients:  engineDropsReplies(state.Node),
		PrivateSource: state.PrivateSource,
		Confined:      confinedAddresses(state),
	}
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
		net.Subnets = slices.Compact(net.Subnets)
		if len(net.Subnets) > 0 {
			s.Networks = append(s.Networks, net)
		}
		if n.RoutedIPv6().IsValid() {
			s.IPv6 = append(s.IPv6, ipv6Network(n, net))
		}
	}
	slices.SortFunc(s.IPv6, func(a, b Network) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(s.Networks, func(a, b Network) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(s.Shared, comparePrefixes)
	return s
}

// engineDropsReplies reports whether a node's engine drops packets that reach containers on its bridges through
// another interface, as Docker Engine 28 and later does. If the version is not known yet or is not a number,
// as in development builds, engineDropsReplies returns true, because such containers might otherwise get no
// replies.
func engineDropsReplies(n *api.Node) bool {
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

// byAddress sorts remote tasks by IP address and removes duplicates. It sorts plain integers for speed,
// because there may be many thousands of tasks, and it runs whenever a few of them change. Managers never
// assign an address twice, but if they did, all nodes would choose the same task.
func byAddress(all []Remote) []Remote {
	order := make([]uint64, len(all)) // the address in the high 32 bits and the index in the low 32 bits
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

// record is a node as the managers list it. They may list several nodes with the same address, for example if
// a host left and joined again.
type record struct {
	id   string
	down bool
	Peer
}

// compare sorts records by address. Among records with the same address, the preferred record comes first.
func (r record) compare(other record) int {
	return cmp.Or(r.Addr.Compare(other.Addr), r.prefer(other))
}

// prefer orders records by preference: first nodes that are up, then nodes that have a WireGuard key.
func (r record) prefer(other record) int {
	there := 0
	if r.down != other.down {
		if there = -1; r.down {
			there = 1
		}
	}
	return cmp.Or(there, bytes.Compare(other.Key[:], r.Key[:]), r.Addr.Compare(other.Addr))
}

// dropReusedKeys removes the WireGuard keys of a node that is down if a node that is up has any of the same
// keys. This happens when a host joins again with another address. WireGuard can associate a key with only
// one endpoint address.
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
		own, _ := netip.ParseAddrPort(state.Node.Addr) // The result is zero if the node has not reported its address.
		d.Own = own.Port()
	}
	for _, p := range state.Peers {
		if at, err := netip.ParseAddrPort(p.Addr); err == nil {
			d.Peers = append(d.Peers, netip.AddrPortFrom(at.Addr().Unmap(), at.Port()))
		}
		if p.Second.Addr.Addr().Is4() { // IPv6 addresses need no entry, because the daemon ports are blocked for all IPv6 addresses.
			d.Peers = append(d.Peers, p.Second.Addr)
		}
	}
	slices.SortFunc(d.Peers, netip.AddrPort.Compare)
	d.Peers = slices.Compact(d.Peers)
	return d
}

// parseKey parses a WireGuard public key. It returns the zero key if the key is invalid, which makes that
// node unreachable on encrypted networks.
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

// usable reports whether an IP address can be a tunnel endpoint.
func usable(a netip.Addr) bool {
	return a.IsValid() && !a.Is4In6() && !a.IsUnspecified() && !a.IsLoopback() && !a.IsMulticast() && (a.Is4() || !a.IsLinkLocalUnicast())
}

// mark assigns each peer a firewall mark and a conntrack zone. The mark is a hash of the peer's address, so
// the marks of open connections stay valid when the daemon restarts. On a collision, the later peer gets the
// next free mark. There are fewer zones than marks, and the connections of two nodes that share a zone are
// not separated from each other.
func mark(peers []Peer) {
	const zones = 1<<16 - 1 // Zone 0 is reserved for all other connections.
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

// held lists the subnets that this host owns entirely, which excludes the Shared subnets.
func (s State) held() []netip.Prefix {
	return slices.DeleteFunc(s.subnets(all), func(p netip.Prefix) bool { return slices.Contains(s.Shared, p) })
}

// growthRanges lists the growth ranges of all networks.
func (s State) growthRanges() []netip.Prefix {
	var out []netip.Prefix
	for _, n := range s.Networks {
		out = append(out, n.Grounds...)
	}
	slices.SortFunc(out, comparePrefixes)
	// The growth ranges of two networks are either equal or disjoint; see api.Network.
	return slices.Compact(out)
}

func comparePrefixes(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}

func all(Network) bool        { return true }
func internal(n Network) bool { return n.Internal }
func outgoing(n Network) bool { return !n.Internal }
func ingress(n Network) bool  { return n.Ingress }

// listed reports whether the managers tell this node about all tasks on a network. On the ingress network,
// the node only learns about the tasks that it may forward clients to.
func listed(n Network) bool { return !n.Ingress }

func encrypted(n Network) bool { return n.Encrypted }

// encrypts reports whether the state needs the encrypted tunnel and has the keys to set it up.
func (s State) encrypts() bool {
	return s.Keys.Private != wireguard.Key{} && slices.ContainsFunc(s.Networks, encrypted) &&
		slices.ContainsFunc(s.Tunnel.Peers, func(p Peer) bool { return p.Key != wireguard.Key{} })
}

// clientsEncrypted reports whether clients of published ports, and the replies to them, use
// the encrypted tunnel between nodes.
func (s State) clientsEncrypted() bool {
	return slices.ContainsFunc(s.Networks, func(n Network) bool { return n.Ingress && n.Encrypted })
}

// equal reports whether two states are equal apart from their remote tasks. It therefore covers everything
// that the firewall depends on, and all other configuration except the routes to tasks.
func equal(a, b State) bool {
	return a.Family == b.Family && a.Host == b.Host && a.HidesClients == b.HidesClients && a.Daemons.Own == b.Daemons.Own && slices.Equal(a.Daemons.Peers, b.Daemons.Peers) &&
		a.PrivateSource == b.PrivateSource && slices.Equal(a.Confined, b.Confined) &&
		slices.Equal(a.Shared, b.Shared) && a.Keys.Private == b.Keys.Private && slices.Equal(a.Keys.Own, b.Keys.Own) &&
		a.Tunnel.Local == b.Tunnel.Local && a.Tunnel.Second == b.Tunnel.Second && a.Tunnel.Former == b.Tunnel.Former && a.Tunnel.Port == b.Tunnel.Port && slices.Equal(a.Tunnel.Peers, b.Tunnel.Peers) &&
		slices.EqualFunc(a.Networks, b.Networks, sameNetwork) &&
		slices.EqualFunc(a.IPv6, b.IPv6, sameNetwork)
}

func sameNetwork(x, y Network) bool {
	return x.ID == y.ID && x.Internal == y.Internal && x.Ingress == y.Ingress && x.Encrypted == y.Encrypted && slices.Equal(x.Subnets, y.Subnets) &&
		slices.Equal(x.Grounds, y.Grounds)
}
