package usage

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// listShare limits the share of time spent listing connections. The pause before the next listing is
// listShare times the duration of the last listing. With 100,000 connections the pause is about 40 s. With a
// few thousand connections, every request gets a fresh listing.
const listShare = 200

// These are the kernel's conntrack state numbers for TCP connections that are open in at least one direction.
const (
	tcpEstablished = 3
	tcpCloseWait   = 5
)

// connections caches the connection counts from the last listing of tracked connections.
type connections struct {
	last *connectionCounts // nil if connections cannot be listed
	next time.Time
}

// connectionCounts holds the number of open connections per task and per published port.
type connectionCounts struct {
	tasks map[netip.Addr]uint64 // keyed by the IP address that answers the connection
	// used holds the time when each task last had a client connection. The kernel remembers a connection for
	// two minutes after both sides have closed it.
	used  map[netip.Addr]time.Time
	ports map[Port]uint64
}

// count lists and counts the tracked connections. It returns the previous result if the last listing is too
// recent in relation to how long it took. hostAddrs returns the host's IP addresses, on which ports are
// published.
func (c *connections) count(
	flows func(func(netkit.Flow)) error,
	hostAddrs func() map[netip.Addr]bool,
	uses func(from, task netip.Addr) bool,
	now time.Time,
) *connectionCounts {
	if now.Before(c.next) || flows == nil {
		return c.last
	}
	// Read the clock again, because the time passed in by the caller may be out of date if the caller had to wait.
	start := time.Now()
	own, closed := hostAddrs(), closedTimeout()
	found := &connectionCounts{tasks: map[netip.Addr]uint64{}, used: map[netip.Addr]time.Time{}, ports: map[Port]uint64{}}
	err := flows(func(f netkit.Flow) {
		if uses(f.From, f.Answers) {
			if last := lastUse(f, now, closed); last.After(found.used[f.Answers]) {
				found.used[f.Answers] = last
			}
		}
		protocol := "udp"
		switch f.Proto {
		case unix.IPPROTO_TCP:
			if protocol = "tcp"; f.State < tcpEstablished || f.State > tcpCloseWait {
				return
			}
		case unix.IPPROTO_SCTP:
			protocol = "sctp"
		case unix.IPPROTO_UDP:
		default:
			return
		}
		found.tasks[f.Answers]++
		if own[f.To] { // Connections to a service's virtual IP do not count, because that is not an IP address of the host.
			found.ports[Port{protocol, f.Port}]++
		}
	})
	c.next = now.Add(listShare * time.Since(start))
	c.last = found
	if err != nil {
		c.last = nil
	}
	return c.last
}

// tcpTimeWait is the kernel's conntrack state number for a TCP connection that both sides have closed.
const tcpTimeWait = 7

// closedTimeout returns how long the kernel keeps tracking a closed TCP connection, or 0 if that is unknown.
func closedTimeout() time.Duration {
	return time.Duration(number("/proc/sys/net/netfilter", "nf_conntrack_tcp_timeout_time_wait")) * time.Second
}

// lastUse returns when a connection was last open.
func lastUse(f netkit.Flow, now time.Time, closed time.Duration) time.Time {
	if f.Proto != unix.IPPROTO_TCP || f.State != tcpTimeWait {
		return now
	}
	return now.Add(-max(0, closed-f.Left))
}

// hostAddrs returns the addresses of the host's interfaces.
func hostAddrs() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	addrs, _ := net.InterfaceAddrs() // If the host's IP addresses are unknown, published ports have no connection metrics.
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			out[p.Addr()] = true
		}
	}
	return out
}

// to returns the number of open connections to a task through the cluster's networks. all is false if the
// task is also on other networks. The engine assigns the IP addresses on those networks, and not every
// network driver lets the host track connections.
func (c *connectionCounts) to(a *api.Assignment, network func(id string) (*api.Network, bool)) (n uint64, all bool) {
	if a == nil {
		return 0, false
	}
	for _, at := range a.Task.Networks {
		n += c.tasks[at.Addr.Addr()]
	}
	all = len(a.Task.Networks) > 0
	if all && a.Revision != nil {
		spec := &a.Revision.Spec.TaskTemplate
		all = len(api.PredefinedOf(spec))+len(api.NodeLocalNetworks(spec, network)) == 0
	}
	return n, all
}

// of returns the number of open connections to a task. own counts the connections inside the task's
// container, and is the fallback when the host cannot track all of the task's connections.
func (c *connectionCounts) of(state *api.NodeState, taskID string, own func() uint64) uint64 {
	if c == nil || state == nil {
		return own()
	}
	n, all := c.to(state.Tasks[taskID], state.Network)
	if all {
		return n
	}
	return max(n, own())
}

// published returns the connection counts and traffic of the published ports on this node. open and traffic
// may each be nil if they are unknown.
func published(state *api.NodeState, open *connectionCounts, traffic map[Port]api.PortTraffic) (out []api.PortSample) {
	if state == nil || open == nil && traffic == nil {
		return nil
	}
	seen := map[Port]bool{}
	for _, e := range state.Endpoints {
		var served []api.Port
		for _, p := range portsOf(e, state) {
			// The routing mesh serves only one service per port, and ignores ports that have no published number.
			if at := (Port{p.Protocol, p.Published}); !seen[at] && p.Published != 0 {
				seen[at] = true
				served = append(served, api.Port{Protocol: p.Protocol, Target: p.Target, Published: p.Published})
			}
		}
		for _, r := range api.RunsOf(served) {
			s := sampleOf(r, open, traffic)
			s.Service = e.ServiceName
			out = append(out, s)
		}
	}
	return out
}

// sampleOf returns the metrics of a published port, or their sums for a range of ports.
func sampleOf(r api.PortRun, open *connectionCounts, traffic map[Port]api.PortTraffic) api.PortSample {
	s := api.PortSample{Protocol: r.Protocol, Port: r.Published, Untracked: open == nil}
	if r.Count > 1 {
		s.LastPort = r.PublishedRange().Last
	}
	for i := range r.Count {
		at := Port{r.Protocol, r.Published + uint16(i)}
		if open != nil {
			s.Connections += open.ports[at]
		}
		t, ok := traffic[at]
		if !ok {
			continue
		}
		if s.Traffic == nil {
			s.Traffic = &api.PortTraffic{}
		}
		s.Traffic.Opened += t.Opened
		s.Traffic.Refused += t.Refused
		s.Traffic.Received += t.Received
		s.Traffic.Sent += t.Sent
	}
	return s
}

// portsOf returns the ports that a service publishes on this node, including host-mode ports.
func portsOf(e *api.Endpoint, state *api.NodeState) []api.Port {
	ports := slices.Clone(e.Ports)
	for _, b := range e.Backends {
		if state.Tasks[b.TaskID] != nil {
			ports = append(ports, b.Ports...)
		}
	}
	return ports
}
