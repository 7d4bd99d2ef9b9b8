package simnet

import (
	"context"
	"net"
	"net/netip"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// Process is the owner of a set of sockets on a host. It implements hostnet.Network.
type Process struct {
	host    *Host
	network *Network
	dead    chan struct{} // dead is closed when the process is killed.

	paused  bool
	killed  bool
	resumed sync.Cond
	sockets map[socket]struct{}
}

// socket is an open connection, listener or UDP socket.
type socket interface {
	// destroy closes the socket because its process was killed.
	destroy()
}

// NewProcess returns a running process without sockets.
func (h *Host) NewProcess() *Process {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	p := &Process{host: h, network: h.network, dead: make(chan struct{}), sockets: map[socket]struct{}{}}
	p.resumed.L = &h.network.mu
	h.processes[p] = struct{}{}
	return p
}

// Kill resets the process's connections and closes its other sockets. All pending and later calls fail with
// net.ErrClosed, also if the process is paused.
func (p *Process) Kill() {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	p.kill()
}

func (p *Process) kill() {
	if p.killed {
		return
	}
	p.killed = true
	close(p.dead)
	p.resumed.Broadcast()
	for s := range p.sockets {
		s.destroy()
	}
	delete(p.host.processes, p)
}

// Pause is like SIGSTOP. The host still accepts connections and buffers data, but the process's calls block
// until Resume or Kill, regardless of deadlines. Close blocks too, so that peers cannot see the process's
// timeouts expire.
func (p *Process) Pause() { p.setPaused(true) }

// Resume undoes Pause.
func (p *Process) Resume() { p.setPaused(false) }

func (p *Process) setPaused(paused bool) {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	p.paused = paused
	p.resumed.Broadcast()
}

// waitWhilePaused must be called with the network's mutex held.
func (p *Process) waitWhilePaused() {
	for p.paused && !p.killed {
		p.resumed.Wait()
	}
}

// enter starts a call of the process: it locks the network's mutex and waits while the process is paused.
func (p *Process) enter() {
	p.network.mu.Lock()
	p.waitWhilePaused()
}

func (p *Process) leave() { p.network.mu.Unlock() }

// Dial opens a TCP connection or a connected UDP socket.
func (p *Process) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	to, err := parseAddr(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	if to.Addr().IsUnspecified() {
		to = netip.AddrPortFrom(loopback(), to.Port())
	}
	switch network {
	case "tcp", "tcp4":
		return p.dialTCP(ctx, to)
	case "udp", "udp4":
		return p.dialUDP(to)
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: net.UnknownNetworkError(network)}
}

// Listen opens a TCP listener.
func (p *Process) Listen(_ context.Context, network, addr string) (net.Listener, error) {
	at, err := parseAddr(addr)
	if network != "tcp" && network != "tcp4" {
		err = net.UnknownNetworkError(network)
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	p.enter()
	defer p.leave()
	l, err := p.newListener(at)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: net.TCPAddrFromAddrPort(at), Err: err}
	}
	return l, nil
}

// ListenPacket opens a UDP socket.
func (p *Process) ListenPacket(_ context.Context, network, addr string) (hostnet.PacketConn, error) {
	at, err := parseAddr(addr)
	if network != "udp" && network != "udp4" {
		err = net.UnknownNetworkError(network)
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	p.enter()
	defer p.leave()
	c, err := p.newPacketConn(at)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: net.UDPAddrFromAddrPort(at), Err: err}
	}
	return c, nil
}

// Interfaces returns lo and eth0.
func (p *Process) Interfaces() ([]hostnet.Interface, error) {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if p.killed {
		return nil, &net.OpError{Op: "route", Net: "ip+net", Err: net.ErrClosed}
	}
	only := func(ip netip.Addr, bits int) func() ([]net.Addr, error) {
		return func() ([]net.Addr, error) {
			return []net.Addr{&net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(bits, 32)}}, nil
		}
	}
	const up = net.FlagUp | net.FlagRunning
	return []hostnet.Interface{
		{Name: "lo", Flags: up | net.FlagLoopback, Addrs: only(loopback(), 8)},
		{Name: "eth0", Flags: up | net.FlagBroadcast | net.FlagMulticast, Addrs: only(p.host.addr, subnetBits)},
	}, nil
}
