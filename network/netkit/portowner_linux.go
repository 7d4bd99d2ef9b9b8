package netkit

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Owner is the process that is listening on a port of this host.
type Owner struct {
	Process string // the process name; "" if unknown
	PID     int
}

// String formats the owner for messages, for example "nginx (pid 123)".
func (o Owner) String() string {
	if o.Process == "" {
		return "another process"
	}
	return fmt.Sprintf("%s (pid %d)", o.Process, o.PID)
}

// PortOwner finds the process that is listening on a port of this host. ok is false if there is no such
// process, and always for SCTP. Sockets on 127.0.0.1 count too, because a published port uses every address
// except the other loopback addresses. If hostIPs are given, only sockets that receive traffic for these
// addresses count. Otherwise all sockets that receive IPv4 traffic count.
func PortOwner(protocol string, port uint16, hostIPs ...netip.Addr) (o Owner, ok bool, err error) {
	held, err := holders(protocol, IPv4)
	if len(hostIPs) > 0 {
		if held, err = listeningSockets(protocol); err == nil {
			held = slices.DeleteFunc(held, func(s socket) bool { return !slices.ContainsFunc(hostIPs, s.receives) })
		}
	}
	return owner(held, port, err)
}

// IPv6PortOwner is like PortOwner, but for traffic to any IPv6 address.
func IPv6PortOwner(protocol string, port uint16) (o Owner, ok bool, err error) {
	held, err := holders(protocol, IPv6)
	return owner(held, port, err)
}

func owner(held []socket, port uint16, err error) (Owner, bool, error) {
	var inodes []string
	for _, s := range held {
		if s.addr.Port() == port {
			inodes = append(inodes, strconv.FormatUint(uint64(s.inode), 10))
		}
	}
	if err != nil || len(inodes) == 0 {
		return Owner{}, false, err
	}
	return processOf(inodes), true, nil
}

// receives reports whether a socket receives traffic that is sent to the given address of the host. A socket
// that is bound to [::] usually receives IPv4 traffic too.
func (s socket) receives(a netip.Addr) bool {
	at := s.addr.Addr().Unmap()
	return at == a || at == netip.IPv6Unspecified() || at.IsUnspecified() && a.Is4()
}

// SocketPorts returns the ports of all listening sockets of a protocol on this host, whatever their IP address.
func SocketPorts(protocol string) (ports []uint16, err error) {
	sockets, err := listeningSockets(protocol)
	for _, s := range sockets {
		ports = append(ports, s.addr.Port())
	}
	return ports, err
}

// HeldPorts returns, sorted, the ports that are in use on this host for the given IP versions. These are the
// ports for which PortOwner or IPv6PortOwner finds an owner.
func HeldPorts(protocol string, families ...Family) (ports []uint16, err error) {
	held, err := holders(protocol, families...)
	if err != nil {
		return nil, err
	}
	for _, s := range held {
		ports = append(ports, s.addr.Port())
	}
	slices.Sort(ports)
	return slices.Compact(ports), nil
}

// OutgoingPorts returns the ephemeral port range, from which the kernel chooses the source ports of outgoing
// connections.
func OutgoingPorts() (first, last uint16, err error) {
	b, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err == nil {
		_, err = fmt.Sscan(string(b), &first, &last)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read the ephemeral port range: %w", err)
	}
	return first, last, nil
}

// holders returns the listening sockets that would lose their connections of one of the given IP versions to a
// published port with the same number.
func holders(protocol string, families ...Family) ([]socket, error) {
	all, err := listeningSockets(protocol)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	locals, err := localAddrs()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(s socket) bool {
		return !slices.ContainsFunc(families, func(f Family) bool { return s.isIntercepted(f, locals) })
	}), nil
}

// isIntercepted reports whether a published port would take a socket's connections of one IP version. locals holds the
// host's IP addresses.
func (s socket) isIntercepted(f Family, locals map[netip.Addr]bool) bool {
	at := s.addr.Addr().Unmap()
	switch {
	case at.Is4() && at.IsLoopback() && at != Localhost:
		return false
	case at.IsUnspecified(): // A socket that is bound to [::] also receives IPv4 traffic.
		return f != IPv6 || at.Is6()
	case at.Is6() && at.IsLinkLocalUnicast(): // The routing mesh does not intercept traffic to link-local addresses.
		return false
	}
	return FamilyOf(at) == f && locals[at]
}

func localAddrs() (map[netip.Addr]bool, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	out := map[netip.Addr]bool{}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok {
			if a, ok := netip.AddrFromSlice(n.IP); ok {
				out[a.Unmap()] = true
			}
		}
	}
	return out, nil
}

// processOf finds a process that has one of the sockets open.
func processOf(inodes []string) Owner {
	fds, err := filepath.Glob("/proc/[0-9]*/fd/*")
	if err != nil {
		return Owner{}
	}
	for _, fd := range fds {
		target, err := os.Readlink(fd)
		if err != nil {
			continue // The process has exited or closed the file.
		}
		inode, ok := strings.CutPrefix(target, "socket:[")
		if !ok || !slices.Contains(inodes, strings.TrimSuffix(inode, "]")) {
			continue
		}
		pid, _ := strconv.Atoi(strings.Split(fd, "/")[2])
		name, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "comm"))
		return Owner{Process: strings.TrimSpace(string(name)), PID: pid}
	}
	return Owner{}
}

// WildcardPorts returns the ports that have a socket listening on the wildcard address of an IP version:
// 0.0.0.0 or [::].
func WildcardPorts(protocol string, f Family) (map[uint16]bool, error) {
	all, err := listeningSockets(protocol)
	if err != nil {
		return nil, err
	}
	ports := map[uint16]bool{}
	for _, s := range all {
		if at := s.addr.Addr(); at.IsUnspecified() && FamilyOf(at) == f {
			ports[s.addr.Port()] = true
		}
	}
	return ports, nil
}
