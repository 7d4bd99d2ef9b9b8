// Package proxy serves the published ports of an lb.Table in userspace: instead of the
// kernel, and for services with options that the kernel cannot provide.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"shoal/lb"
	"shoal/network/netkit"
)

// retryEvery is how often to retry a port that another process holds.
const retryEvery = time.Second

// bufferSize is the most that is copied at once, and enough for any datagram. Each
// connection with a slow reader uses as much.
const bufferSize = 64 << 10

// Plane serves published ports for as long as the process runs. Open connections stay when
// the table changes.
type Plane struct {
	log   *zap.Logger
	takes func(lb.Port) bool
	ask   func(service string)

	mu      sync.Mutex // orders Apply, Clear and what Run retries
	wanted  map[key]lb.Port
	from    netip.Addr // the address that tasks see, see ownAddr
	ports   map[key]server
	traffic map[key]*traffic
	refused map[key]error // why a port is not served
	closed  bool
	life    context.Context // of the open TCP connections
	cut     context.CancelFunc

	buffers sync.Pool      // of bufferSize bytes
	work    sync.WaitGroup // every other goroutine of the plane

	// acceptWarning is shared by all ports, because they run out of file descriptors together.
	acceptWarning rate.Sometimes
}

// key is a port on an address of the host, or on all of an IP version.
type key struct {
	protocol string
	port     uint16
	at       netip.Addr
}

// keysOf returns where to listen for a port's clients.
func keysOf(p lb.Port) []key {
	if p.HostIP.IsValid() {
		return []key{{p.Protocol, p.Published, p.HostIP}}
	}
	return []key{{p.Protocol, p.Published, netip.IPv4Unspecified()}, {p.Protocol, p.Published, netip.IPv6Unspecified()}}
}

func (k key) String() string {
	switch k.at {
	case netip.IPv4Unspecified():
		return fmt.Sprintf("%s port %d", k.protocol, k.port)
	case netip.IPv6Unspecified():
		return fmt.Sprintf("%s port %d on IPv6", k.protocol, k.port)
	}
	return fmt.Sprintf("%s port %d on %s", k.protocol, k.port, k.at)
}

// network returns the name of a protocol with the IP version of the port, for package net: tcp4.
func (k key) network() string {
	if k.at.Is4() {
		return k.protocol + "4"
	}
	return k.protocol + "6"
}

func (k key) listen() string { return netip.AddrPortFrom(k.at, k.port).String() }

// server is one open port.
type server interface {
	// set replaces the backends. When it returns, no new connection goes to one that left;
	// open ones stay.
	set(p lb.Port, from netip.Addr)
	// close accepts no more clients. Open TCP connections stay.
	close()
}

// New returns a plane that serves the ports that takes selects. ask requests a task of a
// service without any. Nothing is opened before Apply.
func New(log *zap.Logger, takes func(lb.Port) bool, ask func(service string)) *Plane {
	p := &Plane{
		log: log, takes: takes, ask: ask, wanted: map[key]lb.Port{}, ports: map[key]server{}, traffic: map[key]*traffic{}, refused: map[key]error{},
		buffers:       sync.Pool{New: func() any { return new([bufferSize]byte) }},
		acceptWarning: rate.Sometimes{Interval: warnInterval},
	}
	p.life, p.cut = context.WithCancel(context.Background())
	return p
}

// Apply implements lb.Plane. A port that cannot be opened is no error: Run retries
// it, and Differs names it.
func (p *Plane) Apply(_ context.Context, c lb.Change) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, port := range c.Old.Ports {
		for _, k := range keysOf(port) {
			delete(p.wanted, k)
		}
	}
	for _, port := range c.New.Ports {
		// A port without backends is closed, so that clients are refused at once, unless
		// they can wait for a task.
		if (len(port.Backends) > 0 || port.Sleeper != nil) && p.takes(port) {
			for _, k := range keysOf(port) {
				p.wanted[k] = port
			}
		}
	}
	p.count(c)
	p.from = ownAddr(c.Table.NodeAddr)
	p.serve()
	return nil
}

// serve opens and closes ports to match wanted.
func (p *Plane) serve() {
	if p.closed {
		return
	}
	for k, s := range p.ports {
		if _, ok := p.wanted[k]; !ok {
			s.close()
			delete(p.ports, k)
		}
	}
	refused := map[key]error{}
	for k, port := range p.wanted {
		if s := p.ports[k]; s != nil {
			s.set(port, p.from)
			continue
		}
		s, err := p.open(k, port, p.from)
		if err == nil {
			p.ports[k] = s
			continue
		}
		switch {
		case errors.Is(err, unix.EAFNOSUPPORT): // this kernel has no IPv6
			delete(p.wanted, k)
		case !errors.Is(err, unix.EADDRNOTAVAIL): // other hosts have the address
			refused[k] = err
		}
	}
	for k := range refused {
		if k.at == netip.IPv6Unspecified() && refused[key{k.protocol, k.port, netip.IPv4Unspecified()}] != nil {
			delete(refused, k) // one reason is enough
		}
	}
	for k, err := range refused {
		if was := p.refused[k]; was == nil || was.Error() != err.Error() {
			p.log.Error("cannot serve a published port; retrying", zap.Stringer("port", k), zap.Error(err))
		}
	}
	p.refused = refused
}

// Holds reports whether this plane listens on a port.
func (p *Plane) Holds(protocol string, port uint16) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k := range p.ports {
		if k.protocol == protocol && k.port == port {
			return true
		}
	}
	return false
}

// open listens on an address, or on every one of the host. Then port 53 is not possible: the
// node's DNS server needs it, and whichever came first would block the other.
func (p *Plane) open(k key, port lb.Port, from netip.Addr) (server, error) {
	if k.port == netkit.NamesPort && k.at.IsUnspecified() {
		return nil, fmt.Errorf("containers ask for names on %s:%d, and a port served in userspace takes every address; "+
			"publish another port, or let the node serve it with nftables", netkit.Gateway, k.port)
	}
	switch k.protocol {
	case "tcp":
		return p.openTCP(k, port, from, p.traffic[k])
	case "udp":
		return p.openUDP(k, port, from, p.traffic[k])
	}
	return nil, errors.New("only tcp and udp can be served in userspace")
}

// Run retries ports that could not be opened, until ctx ends. Then it closes everything:
// connections cannot outlive the process.
func (p *Plane) Run(ctx context.Context) error {
	again := time.NewTicker(retryEvery)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			p.mu.Lock()
			p.closed = true
			p.drop()
			p.mu.Unlock()
			p.work.Wait()
			return ctx.Err()
		case <-again.C:
			p.mu.Lock()
			if len(p.ports) < len(p.wanted) {
				p.serve()
			}
			p.mu.Unlock()
		}
	}
}

// Clear stops serving, and closes all connections.
func (p *Plane) Clear(context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wanted, p.traffic, p.refused = map[key]lb.Port{}, map[key]*traffic{}, map[key]error{}
	p.drop()
	p.life, p.cut = context.WithCancel(context.Background())
	return nil
}

func (p *Plane) drop() {
	for k, s := range p.ports {
		s.close()
		delete(p.ports, k)
	}
	p.cut()
}

// Differs returns which ports are not served and why, or "".
func (p *Plane) Differs() (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []string
	for k, err := range p.refused {
		out = append(out, k.String()+": "+err.Error())
	}
	slices.Sort(out)
	return strings.Join(out, "; "), nil
}

// ownAddr returns the address that tasks see for this node, if the host has it: another
// node cannot have the same. If it is zero, the kernel chooses.
func ownAddr(node netip.Addr) netip.Addr {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Addr{}
	}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok {
			if ip, ok := netip.AddrFromSlice(n.IP); ok && ip.Unmap() == node {
				return node
			}
		}
	}
	return netip.Addr{}
}
