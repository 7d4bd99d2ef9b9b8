// Package proxy serves the published ports of an lb.Table in userspace. It is used as an alternative to the
// kernel data plane, and for services with options that the kernel cannot provide.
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

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// retryEvery is how often to retry opening a port that another process is using.
const retryEvery = time.Second

// bufferSize is the size of a copy buffer, which is large enough for any UDP datagram. Each connection with a
// slow reader occupies one such buffer.
const bufferSize = 64 << 10

// Plane is the userspace data plane, which serves published ports for as long as the daemon process runs.
// Established connections stay open when the load balancer table changes.
type Plane struct {
	log   *zap.Logger
	takes func(lb.Port) bool
	ask   func(service string)

	mu      sync.Mutex // serializes Apply, Clear and the retries that Run makes
	wanted  map[key]lb.Port
	from    netip.Addr // the source IP address that tasks see; see ownAddr
	ports   map[key]server
	traffic map[key]*traffic
	refused map[key]error // why each port that could not be opened is not being served
	closed  bool
	life    context.Context // the context of the open TCP connections; canceling it closes them
	cut     context.CancelFunc

	incomplete notify.Chan // tells Run that a port could not be opened

	buffers sync.Pool      // a pool of buffers with bufferSize bytes each
	work    sync.WaitGroup // tracks all goroutines of the plane except the one that calls Run

	// acceptWarning rate-limits warnings about failed accepts. It is shared by all ports, because they all
	// run out of file descriptors at the same time.
	acceptWarning rate.Sometimes
}

// key identifies a listening port on one IP address of the host, or on all addresses of one IP version.
type key struct {
	protocol string
	port     uint16
	at       netip.Addr
}

// keysOf returns the addresses to listen on for a published port.
func keysOf(p lb.Port) []key {
	switch {
	case p.HostIP.IsValid():
		return []key{{p.Protocol, p.Published, p.HostIP}}
	case p.ToIPv4:
		return []key{{p.Protocol, p.Published, netip.IPv6Unspecified()}}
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

// network returns the network name for package net, which combines the port's protocol and IP version, for
// example tcp4.
func (k key) network() string {
	if k.at.Is4() {
		return k.protocol + "4"
	}
	return k.protocol + "6"
}

func (k key) listen() string { return netip.AddrPortFrom(k.at, k.port).String() }

// server is one listening port of the userspace proxy.
type server interface {
	// set replaces the backends. When it returns, no new connection goes to a removed backend. Established
	// connections stay open.
	set(p lb.Port, from netip.Addr)
	// close stops accepting new clients. Established TCP connections stay open.
	close()
}

// New returns a Plane that serves the ports that the takes function selects. The ask function requests a task
// for a service that is scaled to zero. No port is opened until Apply is called.
func New(log *zap.Logger, takes func(lb.Port) bool, ask func(service string)) *Plane {
	p := &Plane{
		log: log, takes: takes, ask: ask, wanted: map[key]lb.Port{}, ports: map[key]server{}, traffic: map[key]*traffic{}, refused: map[key]error{},
		incomplete:    notify.NewChan(),
		buffers:       sync.Pool{New: func() any { return new([bufferSize]byte) }},
		acceptWarning: rate.Sometimes{Interval: warnInterval},
	}
	p.life, p.cut = context.WithCancel(context.Background())
	return p
}

// Apply implements lb.Plane. A port that cannot be opened does not cause an error. Run retries such a port,
// and Differs reports it.
func (p *Plane) Apply(_ context.Context, c lb.Change) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, port := range c.Old.Ports {
		for _, k := range keysOf(port) {
			if !p.wanted[k].ToIPv4 { // Ports marked ToIPv4 are managed by the IPv6 load balancer table.
				delete(p.wanted, k)
			}
		}
	}
	for _, port := range c.New.Ports {
		// A port without backends is closed, so that clients are refused immediately. The exception is a
		// service that restarts or is scaled to zero, whose clients wait for a task.
		if (len(port.Backends) > 0 || port.Sleeper != nil || port.Held) && p.takes(port) {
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

// serve opens and closes listening ports so that they match p.wanted.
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
		case errors.Is(err, unix.EAFNOSUPPORT): // This kernel does not support IPv6.
			delete(p.wanted, k)
		// EADDRNOTAVAIL is not reported, because it means that the IP address belongs to another host.
		case !errors.Is(err, unix.EADDRNOTAVAIL):
			refused[k] = err
		}
	}
	for k := range refused {
		if k.at == netip.IPv6Unspecified() && refused[key{k.protocol, k.port, netip.IPv4Unspecified()}] != nil {
			delete(refused, k) // The port also failed on IPv4, and reporting one error is enough.
		}
	}
	for k, err := range refused {
		switch was := p.refused[k]; {
		case was != nil && was.Error() == err.Error():
		case p.wanted[k].ToIPv4:
			p.log.Warn("cannot serve a published port on IPv6; retrying", zap.Stringer("port", k), zap.Error(err))
		default:
			p.log.Error("cannot serve a published port; retrying", zap.Stringer("port", k), zap.Error(err))
		}
	}
	p.refused = refused
	if len(p.ports) < len(p.wanted) {
		p.incomplete.Notify()
	}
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

// open listens on one IP address of the host, or on all of its addresses. Port 53 cannot be opened on all
// addresses, because the node's DNS server needs that port, and whichever started first would block the
// other.
func (p *Plane) open(k key, port lb.Port, from netip.Addr) (server, error) {
	if k.port == netkit.NamesPort && k.at.IsUnspecified() {
		return nil, fmt.Errorf("the DNS server for containers listens on %s:%d, which conflicts with a port that is served in "+
			"userspace on all IP addresses; publish another port, or let the node serve this port with nftables", netkit.Gateway, k.port)
	}
	switch k.protocol {
	case "tcp":
		return p.openTCP(k, port, from, p.traffic[k])
	case "udp":
		return p.openUDP(k, port, from, p.traffic[k])
	}
	return nil, errors.New("only tcp and udp can be served in userspace")
}

// Run retries ports that could not be opened, until ctx is canceled. It then closes all ports and
// connections, because they cannot outlive the process.
func (p *Plane) Run(ctx context.Context) error {
	var retry <-chan time.Time // nil while all ports are open, so that an idle node does not wake up
	for {
		select {
		case <-ctx.Done():
			p.mu.Lock()
			p.closed = true
			p.drop()
			p.mu.Unlock()
			p.work.Wait()
			return ctx.Err()
		case <-p.incomplete:
			retry = time.After(retryEvery)
		case <-retry:
			retry = nil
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

// Differs describes which ports are not being served and why. It returns "" if all ports are served.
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

// ownAddr returns the node's IP address for use as the source address toward tasks, if the host has that
// address. It is preferred because no other node can have the same address. If the result is zero, the kernel
// chooses the source address.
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
