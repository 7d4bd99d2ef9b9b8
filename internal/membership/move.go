package membership

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// interfaces holds the names of the network interfaces that have a node's IP addresses. A name is "" if the
// address is not assigned to this machine, for example behind NAT.
type interfaces struct {
	Listen, Advertise, DataPath string
}

// located records which interfaces have the node's addresses.
func (id Identity) located(system []local) Identity {
	id.On = interfaces{
		Listen:    interfaceWithAddr(hostOf(id.ListenAddr), system),
		Advertise: interfaceWithAddr(hostOf(id.AdvertiseAddr), system),
		DataPath:  interfaceWithAddr(id.DataPathAddr, system),
	}
	return id
}

// moved returns the identity with the IP addresses that the node's interfaces have now. An address is kept if
// this machine still has it, or never had it. If the new address is ambiguous, the old address is kept and
// the error explains why.
func (id Identity) moved(system []local, present func(iface string) bool) (Identity, error) {
	var errs []error
	follow := func(what, addr string, on *string) string {
		next, iface, err := follow(addr, *on, system, present)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s %s: %w", what, addr, err))
			return addr
		}
		*on = iface
		return next
	}
	if host := hostOf(id.ListenAddr); host != "" {
		id.ListenAddr = withHost(id.ListenAddr, follow("listen address", host, &id.On.Listen))
	}
	id.AdvertiseAddr = withHost(id.AdvertiseAddr, follow("advertise address", hostOf(id.AdvertiseAddr), &id.On.Advertise))
	id.DataPathAddr = follow("data path address", id.DataPathAddr, &id.On.DataPath)
	return id.withOwnManagerAddr(), errors.Join(errs...)
}

// withOwnManagerAddr updates this node's own entry in the list of managers to the address that it advertises.
func (id Identity) withOwnManagerAddr() Identity {
	id.Managers = slices.Clone(id.Managers)
	for i, p := range id.Managers {
		if p.NodeID == id.NodeID {
			id.Managers[i] = swarm.Peer{NodeID: p.NodeID, Addr: id.AdvertiseAddr}
		}
	}
	return id
}

// follow returns the IP address to use in place of addr. This is addr itself if the machine still has it.
// Otherwise it is another address of the same family on the same interface or, if that interface no longer
// exists, the machine's only address. If the interface exists but has no address, follow returns an error,
// because the address may still be assigned while the machine boots.
func follow(addr, on string, system []local, present func(string) bool) (next, iface string, err error) {
	if now := interfaceWithAddr(addr, system); now != "" || on == "" {
		return addr, now, nil
	}
	old, err := netip.ParseAddr(addr)
	if err != nil {
		return "", "", err
	}
	var family []local
	for _, l := range system {
		if l.addr.Is4() == old.Is4() {
			family = append(family, l)
		}
	}
	var found netip.Addr
	if !present(on) {
		found, err = chooseAdvertiseAddr(family)
	} else if found, _, err = resolve("interface", on, "", 0, family); err != nil && countInterfaceAddrs(on, family) == 0 {
		err = fmt.Errorf("interface %s, which had this IP address, has no address now", on)
	}
	if err != nil {
		return "", "", err
	}
	return found.String(), interfaceWithAddr(found.String(), system), nil
}

// interfaceWithAddr returns the name of the interface that has the given IP address, or "" if there is none.
func interfaceWithAddr(addr string, system []local) string {
	for _, l := range system {
		if l.addr.String() == addr {
			return l.iface
		}
	}
	return ""
}

// countInterfaceAddrs returns the number of addresses on an interface.
func countInterfaceAddrs(iface string, system []local) (n int) {
	for _, l := range system {
		if l.iface == iface {
			n++
		}
	}
	return n
}

// hostOf returns the IP address in host:port, or "" if the address is unspecified (0.0.0.0 or ::).
func hostOf(hostPort string) string {
	p, err := netip.ParseAddrPort(hostPort)
	if err != nil || p.Addr().IsUnspecified() {
		return ""
	}
	return p.Addr().Unmap().String()
}

// withHost replaces the address in host:port.
func withHost(hostPort, host string) string {
	p, err := netip.ParseAddrPort(hostPort)
	addr, err2 := netip.ParseAddr(host)
	if errors.Join(err, err2) != nil {
		return hostPort
	}
	return netip.AddrPortFrom(addr, p.Port()).String()
}

// updateAddresses updates the node's identity to this machine's current IP addresses, and saves it. The node
// reports the new addresses to the managers when it connects.
func (l *nodeLoop) updateAddresses(id Identity) (Identity, error) {
	system, err := systemAddresses(l.machine.Network)
	if err != nil {
		return id, err
	}
	next, err := id.moved(system, func(iface string) bool {
		all, err := hostnet.Or(l.machine.Network).Interfaces()
		return err == nil && slices.ContainsFunc(all, func(i hostnet.Interface) bool { return i.Name == iface })
	})
	if err != nil {
		l.log.Warn("an IP address that this node uses is no longer assigned to the machine, and its replacement is ambiguous; "+
			"restore the address, or leave and join again with --advertise-addr", zap.Error(err))
	}
	if reflect.DeepEqual(next, id) {
		return id, nil
	}
	if next.AdvertiseAddr != id.AdvertiseAddr || next.ListenAddr != id.ListenAddr || next.DataPathAddr != id.DataPathAddr {
		l.logNewAddresses(id, next)
	}
	return next, next.save(l.dir)
}

func (l *nodeLoop) logNewAddresses(was, is Identity) {
	l.log.Info("this machine's IP address changed; the node now uses the new address",
		zap.String("was", was.AdvertiseAddr), zap.String("advertise", is.AdvertiseAddr),
		zap.String("listen", is.ListenAddr), zap.String("data path", is.DataPathAddr))
}
