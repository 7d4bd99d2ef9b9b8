package simnet

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"time"
)

// backlog is Linux's somaxconn. A listener with this many waiting connections ignores new ones.
const backlog = 4096

// listener is a listening TCP socket.
type listener struct {
	descriptor
	addr  netip.AddrPort
	queue []*conn // queue holds the established connections that wait for Accept.
}

func (p *Process) newListener(at netip.AddrPort) (*listener, error) {
	if p.killed {
		return nil, net.ErrClosed
	}
	l := &listener{}
	var err error
	if l.addr, err = p.host.tcp.bind(p.host, at, l); err != nil {
		return nil, os.NewSyscallError("bind", err)
	}
	l.open(p, l)
	return l, nil
}

// establish creates both ends of a connection to the listener, and returns the client's end.
func (l *listener) establish(client *Process, path *link, from, to netip.AddrPort) *conn {
	dialed, accepted := newConn(client, path, from, to), newConn(l.process, path.back, to, from)
	dialed.peer, accepted.peer = accepted, dialed
	l.queue = append(l.queue, accepted)
	l.changed.Broadcast()
	return dialed
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	l.process.enter()
	defer l.process.leave()
	for !l.closed && len(l.queue) == 0 {
		l.wait(time.Time{})
	}
	if l.closed {
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	c := l.queue[0]
	l.queue = slices.Delete(l.queue, 0, 1)
	return c, nil
}

// Close also resets the connections that were not accepted.
func (l *listener) Close() error {
	l.process.enter()
	defer l.process.leave()
	if l.closed {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	l.destroy()
	return nil
}

func (l *listener) destroy() {
	l.release(l)
	l.process.host.tcp.unbind(l.addr)
	for _, c := range l.queue {
		c.destroy()
	}
	l.queue = nil
}
