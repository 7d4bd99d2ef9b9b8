package simnet

import (
	"net"
	"net/netip"
	"strconv"
	"syscall"
)

// subnetBits is the prefix length of every host's interface.
const subnetBits = 24

// These are the limits of Linux's default range of ephemeral ports.
const firstEphemeralPort, lastEphemeralPort = 32768, 60999

// Host is a machine with the interfaces lo and eth0.
type Host struct {
	network *Network
	name    string
	addr    netip.Addr

	links     map[netip.Addr]*link // links holds the links from this host, by the IP address of the other host.
	off       bool
	boot      int // boot counts the power failures. The kernel does not know connections from an earlier boot.
	processes map[*Process]struct{}
	tcp       portTable[*listener]
	udp       portTable[*packetConn]
	lastPort  uint16
}

func newHost(n *Network, name string, addr netip.Addr) *Host {
	h := &Host{
		network:   n,
		name:      name,
		addr:      addr,
		processes: map[*Process]struct{}{},
		tcp:       portTable[*listener]{},
		udp:       portTable[*packetConn]{},
		lastPort:  lastEphemeralPort,
	}
	self := &link{from: h, to: h, latency: loopbackLatency}
	self.back = self
	h.links = map[netip.Addr]*link{addr: self}
	return h
}

// Name returns the name that was passed to AddHost.
func (h *Host) Name() string { return h.name }

// Addr returns the IP address of eth0.
func (h *Host) Addr() netip.Addr { return h.addr }

// PowerOff kills the host's processes without notifying their peers. The host then sends and receives nothing.
func (h *Host) PowerOff() {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.off = true
	h.boot++
	for p := range h.processes {
		p.kill()
	}
}

// PowerOn undoes PowerOff. The host answers packets of its earlier connections with a reset.
func (h *Host) PowerOn() {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.off = false
}

func (h *Host) subnet() netip.Prefix { return netip.PrefixFrom(h.addr, subnetBits).Masked() }

func loopback() netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, 1}) }

// route returns the link to an IP address, and the source address to use. The link is nil if the address is
// in the host's subnet but belongs to no host.
func (h *Host) route(to netip.Addr) (*link, netip.Addr, error) {
	switch {
	case to.Is4() && to.IsLoopback():
		return h.links[h.addr], loopback(), nil
	case h.subnet().Contains(to):
		return h.links[to], h.addr, nil
	}
	return nil, netip.Addr{}, syscall.ENETUNREACH
}

// ephemeralPort returns a port on which no socket listens.
func (h *Host) ephemeralPort() uint16 {
	for {
		h.lastPort++
		if h.lastPort > lastEphemeralPort {
			h.lastPort = firstEphemeralPort
		}
		if h.tcp[h.lastPort] == nil && h.udp[h.lastPort] == nil {
			return h.lastPort
		}
	}
}

// portTable holds the bound sockets of one protocol, by port and IP address.
type portTable[S any] map[uint16]map[netip.Addr]S

// bind adds a socket of host h, and returns the socket's address. Port 0 selects a free port.
func (t portTable[S]) bind(h *Host, at netip.AddrPort, socket S) (netip.AddrPort, error) {
	ip, port := at.Addr(), at.Port()
	isLocal := ip.IsUnspecified() || ip == h.addr || ip.Is4() && ip.IsLoopback()
	if !isLocal {
		return at, syscall.EADDRNOTAVAIL
	}
	if port == 0 {
		port = h.ephemeralPort()
	}
	for other := range t[port] {
		if other == ip || other.IsUnspecified() || ip.IsUnspecified() {
			return at, syscall.EADDRINUSE
		}
	}
	if t[port] == nil {
		t[port] = map[netip.Addr]S{}
	}
	t[port][ip] = socket
	return netip.AddrPortFrom(ip, port), nil
}

func (t portTable[S]) unbind(at netip.AddrPort) {
	delete(t[at.Port()], at.Addr())
	if len(t[at.Port()]) == 0 {
		delete(t, at.Port())
	}
}

// find returns the socket that receives packets for an address.
func (t portTable[S]) find(at netip.AddrPort) (socket S, ok bool) {
	if socket, ok = t[at.Port()][at.Addr()]; !ok {
		socket, ok = t[at.Port()][netip.IPv4Unspecified()]
	}
	return socket, ok
}

// parseAddr parses host:port. The network has no DNS, so the only known name is localhost.
func parseAddr(addr string) (netip.AddrPort, error) {
	host, portText, err := net.SplitHostPort(addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return netip.AddrPort{}, &net.AddrError{Err: "invalid port", Addr: portText}
	}
	ip, err := netip.ParseAddr(host)
	switch {
	case host == "" || ip.IsUnspecified():
		ip = netip.IPv4Unspecified()
	case host == "localhost":
		ip = loopback()
	case err != nil:
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(port)), nil
}
