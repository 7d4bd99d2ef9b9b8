package lb

import (
	"errors"
)

// PortID identifies a published port.
type PortID struct {
	Protocol  string // tcp, udp or sctp
	Published uint16
}

// Traffic holds the traffic counters of a published port on this node. The totals grow as long as the port is
// published. They reset to zero when another program removes the node's firewall rules. For ports that the
// userspace proxy serves, they reset whenever the daemon starts.
type Traffic struct {
	// Opened counts the connections that were forwarded to a task. A UDP client is counted again if it was
	// idle for so long that the routing mesh dropped its session.
	Opened uint64
	// Refused counts the connections that were refused because no task was available. For UDP, each datagram
	// is counted.
	Refused uint64
	// Received and Sent count the bytes received from and sent to clients. The kernel data plane counts whole
	// IP packets, and the userspace proxy counts only the payload.
	Received, Sent uint64
}

// Counter is a data plane, or a part of a data plane, that counts traffic.
type Counter interface {
	// Traffic returns the traffic totals of the ports that this data plane counts. It returns nil if the
	// counters are currently unavailable.
	Traffic() (map[PortID]Traffic, error)
}

// Traffic returns the traffic counters of each published port on this node. Ports whose counters are
// unavailable are omitted, and the error explains why.
func (m *Mesh) Traffic() (map[PortID]Traffic, error) {
	out, _, err := m.count()
	return out, err
}

// count returns the traffic counters per port and reports whether the counters of all ports were available.
func (m *Mesh) count() (out map[PortID]Traffic, all bool, err error) {
	out, all = map[PortID]Traffic{}, true
	var errs []error
	for _, p := range m.planes() {
		c, ok := p.(Counter)
		if !ok {
			continue
		}
		counted, err := c.Traffic()
		errs = append(errs, err)
		all = all && counted != nil
		for id, t := range counted {
			out[id] = out[id].Plus(t)
		}
	}
	return out, all, errors.Join(errs...)
}

// Plus returns the sum of two sets of traffic counters.
func (t Traffic) Plus(o Traffic) Traffic {
	return Traffic{Opened: t.Opened + o.Opened, Refused: t.Refused + o.Refused, Received: t.Received + o.Received, Sent: t.Sent + o.Sent}
}
