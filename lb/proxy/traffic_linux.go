package proxy

import (
	"sync/atomic"

	"github.com/shoal-cluster/shoal/lb"
)

// traffic holds the traffic counters of a published port. It outlives the port's listener, which is closed
// while the service has no tasks.
type traffic struct{ opened, refused, received, sent atomic.Uint64 }

// count creates the traffic counters of new ports, and deletes the counters of removed ports.
func (p *Plane) count(c lb.Change) {
	published := map[key]bool{}
	for _, port := range c.New.Ports {
		if !p.takes(port) {
			continue
		}
		for _, k := range keysOf(port) {
			published[k] = true
			if p.traffic[k] == nil {
				p.traffic[k] = new(traffic)
			}
		}
	}
	for _, port := range c.Old.Ports {
		for _, k := range keysOf(port) {
			if !published[k] && !p.wanted[k].ToIPv4 {
				delete(p.traffic, k)
			}
		}
	}
}

// Traffic implements lb.Counter. Clients of a port without tasks are refused by the kernel and are not counted.
func (p *Plane) Traffic() (map[lb.PortID]lb.Traffic, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[lb.PortID]lb.Traffic{}
	for k, t := range p.traffic {
		id := lb.PortID{Protocol: k.protocol, Published: k.port}
		out[id] = out[id].Plus(lb.Traffic{
			Opened: t.opened.Load(), Refused: t.refused.Load(), Received: t.received.Load(), Sent: t.sent.Load(),
		})
	}
	return out, nil
}
