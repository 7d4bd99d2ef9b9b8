package membership

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Underlay is the part of an Identity that describes a node in a WireGuard network. For such a node, the
// advertise address and the data path address are addresses inside the WireGuard network.
type Underlay struct {
	api.Underlay
	// Outer is the advertise address that the user specified, outside the WireGuard network. OuterLocal is
	// true if a local interface had that address when the user specified it.
	Outer      netip.AddrPort `json:",omitzero"`
	OuterLocal bool           `json:",omitempty"`
	// DataPath is the data path address that the user specified. It is one of the addresses that other nodes try.
	DataPath netip.Addr `json:",omitzero"`
	// Names are the addresses that the user specified when joining the cluster.
	Names []string `json:",omitempty"`
}

// Joined returns the WireGuard network settings that are stored in the node's identity. It returns the zero
// value if the node is not in a WireGuard network.
func (id Identity) Joined() nodenet.View {
	if !id.Underlay.On() {
		return nodenet.View{}
	}
	addr, _ := netip.ParseAddr(id.DataPathAddr) // The address was validated when the identity was loaded.
	return nodenet.View{Underlay: id.Underlay.Underlay, Addr: addr}
}

// underlayAddresses is the variant of the addresses function for a node in a WireGuard network. It is called
// before the node has an IP address inside that network.
func underlayAddresses(u api.Underlay, listen, advertise, dataPath string, system []local) (id Identity, err error) {
	host, port, err := resolve("listen address", listen, "0.0.0.0", defaultPort, system)
	if err != nil {
		return id, err
	}
	if port == u.Port {
		return id, invalid("--listen-addr %s: UDP port %d is used by the WireGuard network: choose another port", listen, port)
	}
	id.ListenAddr, id.Underlay.Underlay = netip.AddrPortFrom(host, port).String(), u
	if dataPath != "" {
		if id.Underlay.DataPath, err = tunnelAddress(netip.Addr{}, dataPath, system); err != nil {
			return id, err
		}
	}
	if !host.IsUnspecified() {
		advertise = cmp.Or(advertise, host.String())
		id.On.Listen = interfaceWithAddr(host.String(), system)
	}
	if advertise == "" {
		return id, nil
	}
	outer, outerPort, err := resolve("advertise address", advertise, "", port, system)
	if err != nil {
		return id, err
	}
	id.Underlay.Outer, id.Underlay.OuterLocal = netip.AddrPortFrom(outer, outerPort), interfaceWithAddr(outer.String(), system) != ""
	if len(u.UsableEndpoints([]netip.AddrPort{id.Underlay.Outer})) == 0 {
		return id, invalid("--advertise-addr %s: must be an address at which other machines can reach this machine, outside the "+
			"WireGuard pool %s", advertise, u.Pool)
	}
	return id, nil
}

// inside returns the identity with its advertise and data path addresses set to the node's IP address inside
// the WireGuard network.
func (id Identity) inside(addr netip.Addr) Identity {
	id.AdvertiseAddr, id.DataPathAddr = netip.AddrPortFrom(addr, id.Port()).String(), addr.String()
	return id
}

// InsideListenAddr returns the node's address in the WireGuard network if the node needs a second socket for it, because
// its listen address is a single IP address. Otherwise it returns "".
func (id Identity) InsideListenAddr() string {
	if !id.Underlay.On() || hostOf(id.ListenAddr) == "" {
		return ""
	}
	return id.AdvertiseAddr
}

// Port returns the port that the node listens on.
func (id Identity) Port() uint16 {
	at, _ := netip.ParseAddrPort(id.ListenAddr) // The listen address was validated before it was set.
	return at.Port()
}

// Endpoints returns the node's current addresses outside the WireGuard network, with the best address first.
// WireGuard always uses the operating system's network.
func (id Identity) Endpoints() ([]netip.AddrPort, error) {
	system, err := systemAddresses(nil)
	if err != nil {
		return nil, err
	}
	return id.endpoints(system, defaultSource()), nil
}

// endpoints sorts the node's addresses by how likely another machine can reach them: the addresses that the
// user specified, public IPv4 addresses, the source address of the default route, other IPv4 addresses, and
// then IPv6 addresses. A node that listens on a single IP address offers only the specified addresses.
func (id Identity) endpoints(system []local, source netip.Addr) (all []netip.AddrPort) {
	u := id.outer()
	if u.Outer.IsValid() && (!u.OuterLocal || interfaceWithAddr(u.Outer.Addr().String(), system) != "") {
		all = append(all, u.Outer)
	}
	if id.Underlay.On() && hostOf(id.ListenAddr) != "" {
		listen, _ := netip.ParseAddrPort(id.ListenAddr) // The listen address was validated before it was set.
		all = append(all, listen)
		system = nil
	}
	if u.DataPath.IsValid() {
		all = append(all, netip.AddrPortFrom(u.DataPath, id.Port()))
	}
	rank := func(a netip.Addr) (r int) {
		for _, worse := range []bool{!a.Is4(), !api.Public(a), a != source} {
			if r *= 2; worse {
				r++
			}
		}
		return r
	}
	for _, l := range slices.SortedFunc(slices.Values(system), func(a, b local) int { return cmp.Or(rank(a.addr)-rank(b.addr), a.addr.Compare(b.addr)) }) {
		all = append(all, netip.AddrPortFrom(l.addr, id.Port()))
	}
	return u.UsableEndpoints(all)
}

// defaultSource returns the source IP address that this machine would use to reach the internet, or the zero
// address if there is none.
func defaultSource() netip.Addr {
	conn, err := net.Dial("udp4", "203.0.113.1:9") // This IP address is reserved for documentation (RFC 5737). No packet is sent.
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}

// prepareUnderlay returns the addresses of a new node in a WireGuard network, or an error that explains why
// this machine cannot join such a network.
func (l *nodeLoop) prepareUnderlay(ctx context.Context, u api.Underlay, listen, advertise, dataPath string) (Identity, error) {
	system, err := systemAddresses(l.machine.Network)
	if err != nil {
		return Identity{}, err
	}
	id, err := underlayAddresses(u, listen, advertise, dataPath, system)
	if err != nil {
		return id, err
	}
	if err := l.machine.Underlay(); err != nil {
		return id, errdefs.ErrFailedPrecondition.WithMessage("this machine cannot be in a WireGuard network: " + err.Error())
	}
	ranges, err := l.machine.InUse(ctx)
	if err != nil {
		return id, err
	}
	if err := checkPool(u.Pool, ranges); err != nil {
		return id, err
	}
	udp, err := net.ListenPacket("udp", fmt.Sprintf(":%d", u.Port))
	if err != nil {
		owner, _, _ := netkit.PortOwner("udp", u.Port) // an unknown owner only makes the message less helpful
		return id, errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
			"the WireGuard network needs UDP port %d, which is in use by %s: "+
				"stop that process, or choose another --wireguard-port when creating a new swarm: %v", u.Port, owner, err))
	}
	return id, udp.Close()
}

// checkPool rejects a WireGuard address pool that overlaps IP addresses that this machine uses for something else.
func checkPool(pool netip.Prefix, ranges []api.Range) error {
	for _, r := range ranges {
		if r.Forbids(pool) || r.Use == api.RangePool && r.Prefix.Overlaps(pool) {
			return invalid("the WireGuard pool %s overlaps %s of this machine: "+
				"change the conflicting IP range, or choose another --wireguard-pool when creating a new swarm", pool, r)
		}
	}
	return nil
}

// firstAddresses returns the addresses of a manager that starts as the only node of its cluster. If the
// cluster has a WireGuard network, the parameter inside is the manager's IP address in that network.
func (l *nodeLoop) firstAddresses(ctx context.Context, u api.Underlay, inside netip.Addr, listen, advertise, dataPath string) (Identity, error) {
	if u.On() {
		id, err := l.prepareUnderlay(ctx, u, listen, advertise, dataPath)
		return id.inside(inside), err
	}
	system, err := systemAddresses(l.machine.Network)
	if err != nil {
		return Identity{}, err
	}
	return addresses(listen, advertise, dataPath, system)
}

// readdress returns the identity of a manager that continues as the only manager, with different addresses
// than before. A manager in a WireGuard network changes only its port and its addresses outside that network.
func (id Identity) readdress(listen, advertise, dataPath string, system []local) (Identity, error) {
	if !id.Underlay.On() {
		return addresses(listen, advertise, dataPath, system)
	}
	next, err := underlayAddresses(id.Underlay.Underlay, listen, advertise, dataPath, system)
	next.Underlay.Names = id.Underlay.Names
	return next.inside(id.Joined().Addr), err
}

// checkSameUnderlay rejects a --force-new-cluster request whose WireGuard settings differ from those of the
// existing cluster.
func checkSameUnderlay(has api.Underlay, req api.InitRequest) error {
	asked := req.WireGuard
	differs := asked != nil && (!has.On() || cmp.Or(asked.Pool, has.Pool).Masked() != has.Pool || cmp.Or(asked.Port, has.Port) != has.Port)
	if differs || has.On() && api.DeclinesWireGuard(req.Spec.Labels) {
		return invalid("--force-new-cluster cannot change the network between the nodes: omit the --wireguard options")
	}
	return nil
}
