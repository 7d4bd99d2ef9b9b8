package simnet

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
)

const (
	// maxDatagram is the largest UDP payload in IPv4.
	maxDatagram = 65507
	// defaultReadBuffer is Linux's rmem_default.
	defaultReadBuffer = 212992
)

// packetConn is a UDP socket. It receives no ICMP errors.
type packetConn struct {
	descriptor
	addr   netip.AddrPort
	remote netip.AddrPort // remote is valid if the socket was opened by Dial.

	queue      []*datagram
	queued     int // queued is the number of bytes in queue.
	readBuffer int
}

type datagram struct {
	path     *link
	from, to netip.AddrPort
	data     []byte
}

func (p *Process) newPacketConn(at netip.AddrPort) (*packetConn, error) {
	if p.killed {
		return nil, net.ErrClosed
	}
	c := &packetConn{readBuffer: defaultReadBuffer}
	var err error
	if c.addr, err = p.host.udp.bind(p.host, at, c); err != nil {
		return nil, os.NewSyscallError("bind", err)
	}
	c.open(p, c)
	return c, nil
}

func (p *Process) dialUDP(to netip.AddrPort) (net.Conn, error) {
	p.enter()
	defer p.leave()
	failed := func(err error) error {
		return &net.OpError{Op: "dial", Net: "udp", Addr: net.UDPAddrFromAddrPort(to), Err: err}
	}
	_, source, err := p.host.route(to.Addr())
	if err != nil {
		return nil, failed(os.NewSyscallError("connect", err))
	}
	c, err := p.newPacketConn(netip.AddrPortFrom(source, 0))
	if err != nil {
		return nil, failed(err)
	}
	c.remote = to
	return c, nil
}

func (c *packetConn) LocalAddr() net.Addr  { return net.UDPAddrFromAddrPort(c.addr) }
func (c *packetConn) RemoteAddr() net.Addr { return net.UDPAddrFromAddrPort(c.remote) }

func (c *packetConn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "udp", Source: c.LocalAddr(), Err: err}
}

func (c *packetConn) Read(b []byte) (int, error) {
	n, _, err := c.ReadFromUDPAddrPort(b)
	return n, err
}

func (c *packetConn) Write(b []byte) (int, error) { return c.WriteToUDPAddrPort(b, c.remote) }

func (c *packetConn) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	c.process.enter()
	defer c.process.leave()
	for {
		if err := c.check(c.readDeadline); err != nil {
			return 0, netip.AddrPort{}, c.opError("read", err)
		}
		if len(c.queue) > 0 {
			d := c.queue[0]
			c.queue = slices.Delete(c.queue, 0, 1)
			c.queued -= len(d.data)
			return copy(b, d.data), d.from, nil
		}
		c.wait(c.readDeadline)
	}
}

// WriteToUDPAddrPort sends a datagram to one host, or to all hosts if to is the subnet's broadcast address.
func (c *packetConn) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	c.process.enter()
	defer c.process.leave()
	if err := c.check(c.writeDeadline); err != nil {
		return 0, c.opError("write", err)
	}
	h := c.process.host
	to = netip.AddrPortFrom(to.Addr().Unmap(), to.Port())
	path, source, err := h.route(to.Addr())
	if len(b) > maxDatagram {
		err = syscall.EMSGSIZE
	}
	if err != nil {
		return 0, c.opError("write", os.NewSyscallError("sendto", err))
	}
	if !c.addr.Addr().IsUnspecified() {
		source = c.addr.Addr()
	}
	from, data := netip.AddrPortFrom(source, c.addr.Port()), slices.Clone(b)
	send := func(path *link) {
		d := &datagram{path: path, from: from, to: to, data: data}
		h.network.schedule(event{at: h.network.now() + path.travelTime(), kind: datagramArrives, datagram: d})
	}
	isBroadcast := !h.subnet().Contains(to.Addr().Next())
	switch {
	case path != nil:
		send(path)
	case isBroadcast:
		for _, other := range h.network.hosts {
			send(h.links[other.addr])
		}
	}
	return len(b), nil
}

func (d *datagram) deliver() {
	c, ok := d.path.to.udp.find(d.to)
	if !ok || !d.path.delivers() {
		return
	}
	isFromOther := c.remote.IsValid() && c.remote != d.from
	if isFromOther || c.queued+len(d.data) > c.readBuffer {
		return
	}
	c.queue = append(c.queue, d)
	c.queued += len(d.data)
	c.changed.Broadcast()
}

// SetReadBuffer sets how many bytes may wait to be read. Further datagrams are dropped.
func (c *packetConn) SetReadBuffer(bytes int) error {
	c.process.enter()
	defer c.process.leave()
	if c.closed {
		return c.opError("set", net.ErrClosed)
	}
	c.readBuffer = bytes
	return nil
}

func (c *packetConn) Close() error {
	c.process.enter()
	defer c.process.leave()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.destroy()
	return nil
}

func (c *packetConn) destroy() {
	c.release(c)
	c.process.host.udp.unbind(c.addr)
}
