package proxy

import (
	"context"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/lb"
)

// handoverTime is how long a socket stays open after the kernel has taken over its port. Closing it at once would reset
// the clients that have connected, but are not forwarded yet.
const handoverTime = 250 * time.Millisecond

// BesideIPv6 returns the data planes for the IPv6 load balancer table: the given kernel data planes, preceded
// and followed by two data planes that let this userspace proxy forward IPv6 clients to IPv4 backends (ports
// marked ToIPv4). A port may move between the kernel and userspace at any time. Its socket is opened before
// the kernel's rule is removed, and closed after the rule is added, so that no client is refused in between.
func (p *Plane) BesideIPv6(kernel ...lb.Plane) []lb.Plane {
	return slices.Concat([]lb.Plane{ipv6Opener{p}}, kernel, []lb.Plane{ipv6Closer{p}})
}

// translates reports whether a port in the IPv6 load balancer table needs its own socket to forward IPv6
// clients to IPv4 backends. Ports that p serves anyway already have a socket.
func (p *Plane) translates(port lb.Port) bool { return port.ToIPv4 && !p.takes(port) }

// ipv6Opener is a data plane that opens the new IPv6-to-IPv4 ports of a change, and updates the backends of
// the ports that are already open.
type ipv6Opener struct{ plane *Plane }

// Apply implements lb.Plane.
func (o ipv6Opener) Apply(_ context.Context, c lb.Change) error {
	p := o.plane
	ports := c.New.WithPorts(p.translates).Ports
	if len(ports) == 0 {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, port := range ports {
		for _, k := range keysOf(port) {
			p.wanted[k] = port
			if p.traffic[k] == nil {
				p.traffic[k] = new(traffic)
			}
		}
	}
	p.serve()
	return nil
}

// Clear implements lb.Plane. It does nothing, because ipv6Closer closes the ports.
func (ipv6Opener) Clear(context.Context) error { return nil }

// Differs implements lb.Plane. It returns "", because Plane.Differs reports on all ports.
func (ipv6Opener) Differs() (string, error) { return "", nil }

// ipv6Closer is a data plane that closes the IPv6-to-IPv4 ports that userspace no longer serves after a
// change. Established TCP connections stay open.
type ipv6Closer struct{ plane *Plane }

// Apply implements lb.Plane.
func (cl ipv6Closer) Apply(ctx context.Context, c lb.Change) error {
	p := cl.plane
	gone := map[key]bool{}
	for _, port := range c.Old.WithPorts(p.translates).Ports {
		gone[keysOf(port)[0]] = true
	}
	for _, port := range c.New.WithPorts(p.translates).Ports {
		delete(gone, keysOf(port)[0])
	}
	if len(gone) > 0 {
		movesToKernel := func(port lb.Port) bool {
			return len(port.Backends) > 0 && slices.ContainsFunc(keysOf(port), func(k key) bool { return gone[k] })
		}
		if slices.ContainsFunc(c.New.Ports, movesToKernel) {
			notify.Sleep(ctx, handoverTime)
		}
		p.closeTranslated(func(k key) bool { return gone[k] })
	}
	return nil
}

// Clear implements lb.Plane.
func (cl ipv6Closer) Clear(context.Context) error {
	cl.plane.closeTranslated(func(key) bool { return true })
	return nil
}

// Differs implements lb.Plane. It returns "", because Plane.Differs reports on all ports.
func (ipv6Closer) Differs() (string, error) { return "", nil }

// closeTranslated closes the selected IPv6-to-IPv4 ports, unless the IPv4 load balancer table has taken them over.
func (p *Plane) closeTranslated(selected func(key) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k, port := range p.wanted {
		if port.ToIPv4 && selected(k) {
			delete(p.wanted, k)
			delete(p.traffic, k)
		}
	}
	p.serve()
}
