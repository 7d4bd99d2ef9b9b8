package membership

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/cluster/clusterapi"
	"shoal/cluster/nodenet"
	"shoal/internal/api"
	"shoal/network/netkit"
)

// Underlay is the part of an Identity for a node in a WireGuard network. Its advertise and data path
// addresses are then those inside.
type Underlay struct {
	api.Underlay
	// Outer is the address that the user gave to advertise, and OuterLocal is set if an interface had it then.
	Outer      netip.AddrPort `json:",omitzero"`
	OuterLocal bool           `json:",omitempty"`
	// Names are the addresses that the user gave to join.
	Names []string `json:",omitempty"`
}

// Joined returns what the identity says of the network; the zero view if the node is in none.
func (id Identity) Joined() nodenet.View {
	if !id.Underlay.On() {
		return nodenet.View{}
	}
	addr, _ := netip.ParseAddr(id.DataPathAddr) // validated when it was loaded
	return nodenet.View{Underlay: id.Underlay.Underlay, Addr: addr}
}

// underlayAddresses is addresses for a node in a WireGuard network, before it has its address inside.
func underlayAddresses(u api.Underlay, listen, advertise, dataPath string, system []local) (id Identity, err error) {
	host, port, err := resolve("listen address", listen, "0.0.0.0", defaultPort, system)
	switch {
	case err != nil:
		return id, err
	case !host.IsUnspecified():
		return id, invalid("--listen-addr %s: a node in a WireGuard network listens on all its addresses, as it has one more inside: use 0.0.0.0:%d", listen, port)
	case dataPath != "":
		return id, invalid("--data-path-addr %s: in a WireGuard network, nodes find their paths themselves: leave it out", dataPath)
	case port == u.Port:
		return id, invalid("--listen-addr %s: UDP port %d is that of the WireGuard network: choose another one", listen, port)
	}
	id.ListenAddr, id.Underlay.Underlay = netip.AddrPortFrom(host, port).String(), u
	if advertise == "" {
		return id, nil
	}
	outer, outerPort, err := resolve("advertise address", advertise, "", port, system)
	if err != nil {
		return id, err
	}
	id.Underlay.Outer, id.Underlay.OuterLocal = netip.AddrPortFrom(outer, outerPort), holder(outer.String(), system) != ""
	if len(u.UsableEndpoints([]netip.AddrPort{id.Underlay.Outer})) == 0 {
		return id, invalid("--advertise-addr %s: must be an address at which other machines reach this one, outside the WireGuard pool %s", advertise, u.Pool)
	}
	return id, nil
}

// inside gives a node its address in the network.
func (id Identity) inside(addr netip.Addr) Identity {
	id.AdvertiseAddr, id.DataPathAddr = netip.AddrPortFrom(addr, id.Port()).String(), addr.String()
	return id
}

// Port returns the port that the node listens on.
func (id Identity) Port() uint16 {
	at, _ := netip.ParseAddrPort(id.ListenAddr) // validated before it was set
	return at.Port()
}

// Endpoints returns the node's outer addresses as they are now, the best first.
func (id Identity) Endpoints() ([]netip.AddrPort, error) {
	system, err := systemAddresses()
	if err != nil {
		return nil, err
	}
	return id.endpoints(system, defaultSource()), nil
}

// endpoints orders the addresses by how likely another machine reaches them: the user's choice, public IPv4
// addresses, the source of the default route, other IPv4 addresses, IPv6.
func (id Identity) endpoints(system []local, source netip.Addr) (all []netip.AddrPort) {
	u := id.outer()
	if u.Outer.IsValid() && (!u.OuterLocal || holder(u.Outer.Addr().String(), system) != "") {
		all = append(all, u.Outer)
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

// defaultSource returns the address from which this machine would reach the internet; zero if there is none.
func defaultSource() netip.Addr {
	conn, err := net.Dial("udp4", "203.0.113.1:9") // for documentation (RFC 5737); nothing is sent
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}

// prepareUnderlay returns the addresses of a new node in a WireGuard network, or why this machine cannot be one.
func (l *nodeLoop) prepareUnderlay(ctx context.Context, u api.Underlay, listen, advertise, dataPath string) (Identity, error) {
	system, err := systemAddresses()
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
			"the WireGuard network needs UDP port %d, which %s has: end it; a new swarm may have another --wireguard-port: %v", u.Port, owner, err))
	}
	return id, udp.Close()
}

// checkPool refuses a pool whose addresses this machine uses for something else.
func checkPool(pool netip.Prefix, ranges []api.Range) error {
	for _, r := range ranges {
		if r.Forbids(pool) || r.Use == api.RangePool && r.Prefix.Overlaps(pool) {
			return invalid("the WireGuard pool %s overlaps %s of this machine: give that other addresses; a new swarm may have another --wireguard-pool", pool, r)
		}
	}
	return nil
}

// initAddresses returns the addresses of a cluster's first node.
func (l *nodeLoop) initAddresses(ctx context.Context, req api.InitRequest) (Identity, error) {
	u, err := clusterapi.NewUnderlay(req.WireGuard)
	if err != nil {
		return Identity{}, err
	}
	return l.firstAddresses(ctx, u, clusterapi.FirstUnderlayAddr(u), req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr)
}

// firstAddresses returns the addresses of a manager that begins alone, at inside if it is in a WireGuard network.
func (l *nodeLoop) firstAddresses(ctx context.Context, u api.Underlay, inside netip.Addr, listen, advertise, dataPath string) (Identity, error) {
	if u.On() {
		id, err := l.prepareUnderlay(ctx, u, listen, advertise, dataPath)
		return id.inside(inside), err
	}
	system, err := systemAddresses()
	if err != nil {
		return Identity{}, err
	}
	return addresses(listen, advertise, dataPath, system)
}

// readdress returns the addresses of a manager that goes on alone with others than it had. One in a
// WireGuard network changes only those outside, and its port.
func (id Identity) readdress(listen, advertise, dataPath string, system []local) (Identity, error) {
	if !id.Underlay.On() {
		return addresses(listen, advertise, dataPath, system)
	}
	next, err := underlayAddresses(id.Underlay.Underlay, listen, advertise, dataPath, system)
	next.Underlay.Names = id.Underlay.Names
	return next.inside(id.Joined().Addr), err
}

// checkSameUnderlay refuses a request to force a new cluster with another network than the old one has.
func checkSameUnderlay(has api.Underlay, asked *api.Underlay) error {
	if asked != nil && (!has.On() || cmp.Or(asked.Pool, has.Pool).Masked() != has.Pool || cmp.Or(asked.Port, has.Port) != has.Port) {
		return invalid("--force-new-cluster keeps the network between the nodes as it is: leave out the --wireguard options")
	}
	return nil
}
