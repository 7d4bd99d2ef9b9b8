package simnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// synRetries is Linux's tcp_syn_retries. The first retry follows after a second, and the delay doubles, so a
// dial to a silent host fails after 127 seconds.
const synRetries = 6

func (p *Process) dialTCP(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	p.enter()
	c, err := p.connect(ctx, to)
	p.leave()
	if errors.Is(err, net.ErrClosed) {
		// The goroutines of a killed process still run. If they retry at once, a virtual clock must still advance.
		time.Sleep(maxLatency)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return c, nil
}

// connect performs the TCP handshake. Both ends of the connection are created together, after one round trip.
func (p *Process) connect(ctx context.Context, to netip.AddrPort) (*conn, error) {
	l, source, err := p.host.route(to.Addr())
	if err != nil {
		return nil, os.NewSyscallError("connect", err)
	}
	for attempt := range synRetries + 1 {
		if l != nil && l.delivers() && l.back.delivers() {
			if err := p.sleep(ctx, l.travelTime()+l.back.travelTime()); err != nil {
				return nil, err
			}
			server, listens := l.to.tcp.find(to)
			switch {
			case !l.isOpen() || !l.back.isOpen(): // The link failed during the handshake.
			case !listens:
				return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
			case len(server.queue) < backlog:
				return server.establish(p, l, netip.AddrPortFrom(source, p.host.ephemeralPort()), to), nil
			}
		}
		if err := p.sleep(ctx, time.Second<<attempt); err != nil {
			return nil, err
		}
	}
	return nil, os.NewSyscallError("connect", syscall.ETIMEDOUT)
}

// sleep releases the network's mutex for the duration d. It returns an error if the call must not continue.
func (p *Process) sleep(ctx context.Context, d time.Duration) error {
	p.leave()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-p.dead:
	}
	p.enter()
	switch {
	case p.killed:
		return net.ErrClosed
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return dialTimeout{}
	}
	return ctx.Err()
}

// dialTimeout is like the unexported error that package net returns when the context of a dial expires.
type dialTimeout struct{}

func (dialTimeout) Error() string     { return os.ErrDeadlineExceeded.Error() }
func (dialTimeout) Timeout() bool     { return true }
func (dialTimeout) Is(err error) bool { return err == context.DeadlineExceeded }
