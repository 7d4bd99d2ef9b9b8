package nft

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// These are the kernel's conntrack TCP states for a handshake that has had no reply, and for a connection
// that both sides have closed.
const (
	tcpSynSent  = 1
	tcpTimeWait = 7
)

// stale selects the connection tracking entries that contradict a new load balancer table. The kernel keeps a
// redirected connection on its backend. That is correct for TCP while the backend is running, but a UDP
// client that never pauses would send to a dead IP address forever. The same happens to a TCP client that
// reuses a source port: a task may exit without closing a connection, and the kernel then treats the new
// connection as the old one.
type stale struct {
	family netkit.Family
	gone   map[netip.Addr]bool // the IP addresses of backends that were removed from the table
	opened map[uint16]bool     // newly published UDP ports, whose existing conntrack entries are not redirected to a backend
	dead   map[netip.Addr]bool // the IP addresses of containers that have exited
	// unlisted holds the IP addresses of tasks that no longer get traffic from this node, but that may still
	// connect as clients.
	unlisted map[netip.Addr]bool
	fresh    []netip.Prefix // newly added subnets, to which packets were masqueraded until now
	// networks, serving and living are set if the kernel's previous load balancer table is unknown. Every IP
	// address in these networks that is not a current backend then counts as a removed backend. If no running
	// container has the address, it also counts as the address of an exited container.
	networks []netip.Prefix
	serving  map[netip.Addr]bool
	living   map[netip.Addr]bool
	// the subnets of the ingress network, which may contain running clients that this node does not know about
	ingress []netip.Prefix
}

// allStale selects the conntrack entries that contradict a load balancer table, regardless of what the
// previous table was.
func allStale(now lb.Table, living map[netip.Addr]bool, ingress []netip.Prefix) stale {
	s := staleness(lb.Table{}, now)
	s.networks, s.serving, s.living, s.ingress = now.Subnets, map[netip.Addr]bool{}, living, ingress
	for _, p := range now.Ports {
		add(s.serving, p.Backends)
	}
	for _, v := range now.VIPs {
		add(s.serving, v.Backends)
	}
	return s
}

// left reports whether an IP address belonged to a backend that was removed from the table.
func (s stale) left(a netip.Addr) bool { return s.gone[a] || !s.serving[a] && within(s.networks, a) }

// unknown reports whether an IP address in a cluster network belongs to no container that this node knows about.
func (s stale) unknown(a netip.Addr) bool {
	return !s.living[a] && !s.serving[a] && within(s.networks, a)
}

// lost reports whether no backend answers at an IP address any more.
func (s stale) lost(a netip.Addr) bool { return s.dead[a] || s.unlisted[a] || s.unknown(a) }

// ended reports whether an IP address belonged to a client container that has exited.
func (s stale) ended(a netip.Addr) bool {
	return s.dead[a] || s.unknown(a) && !within(s.ingress, a)
}

func within(subnets []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(subnets, func(n netip.Prefix) bool { return n.Contains(a) })
}

// staleness selects the conntrack entries that contradict a change of the load balancer table.
func staleness(old, now lb.Table) stale {
	s := stale{gone: map[netip.Addr]bool{}, opened: map[uint16]bool{}}
	for _, p := range old.Ports {
		add(s.gone, p.Backends)
	}
	for _, v := range old.VIPs {
		add(s.gone, v.Backends)
	}
	for _, p := range now.Subnets {
		if !slices.Contains(old.Subnets, p) {
			s.fresh = append(s.fresh, p)
		}
	}
	for _, p := range now.Ports {
		if p.Protocol == "udp" && len(p.Backends) > 0 {
			s.opened[p.Published] = true
		}
	}
	for _, p := range old.Ports {
		if p.Protocol == "udp" && len(p.Backends) > 0 {
			delete(s.opened, p.Published)
		}
	}
	return s.except(now)
}

// except removes the backends that are still in the new table, possibly for another port, from the set of
// removed backends.
func (s stale) except(now lb.Table) stale {
	if len(s.gone) == 0 {
		return s
	}
	for _, p := range now.Ports {
		remove(s.gone, p.Backends)
	}
	for _, v := range now.VIPs {
		remove(s.gone, v.Backends)
	}
	return s
}

func add(set map[netip.Addr]bool, addrs []netip.Addr) {
	for _, a := range addrs {
		set[a] = true
	}
}

func remove(set map[netip.Addr]bool, addrs []netip.Addr) {
	for _, a := range addrs {
		delete(set, a)
	}
}

// flush deletes the stale conntrack entries.
func (p *Plane) flush(s stale) error {
	s.family = p.family
	if s.empty() {
		return nil
	}
	if p.conntrack == nil {
		c, err := netkit.OpenConntrack()
		if err != nil {
			return err
		}
		p.conntrack = c
	}
	if err := p.conntrack.Delete(s.filters(netkit.Tracked()), s.contradicts); err != nil {
		p.conntrack.Close() // The next attempt opens a new conntrack socket.
		p.conntrack = nil
		return err
	}
	return nil
}

func (s stale) empty() bool {
	return len(s.gone) == 0 && len(s.opened) == 0 && len(s.dead) == 0 && len(s.unlisted) == 0 && len(s.fresh) == 0 && len(s.networks) == 0
}

// connectionsPerFilteredDump is how many tracked connections justify one more filtered conntrack dump. For each dump the
// kernel walks its whole table, which takes as long as sending about 1000 connections to this process.
const connectionsPerFilteredDump = 1000

// filters returns the conntrack dump filters to use, given the number of tracked connections. It returns one
// filter for each affected IP address and port, or a single filter for all connections if that is cheaper.
func (s stale) filters(connections int) (out []netkit.FlowFilter) {
	if len(s.fresh) > 0 || len(s.networks) > 0 {
		return []netkit.FlowFilter{{Family: s.family}}
	}
	for a := range s.gone {
		if !s.dead[a] && !s.unlisted[a] {
			out = append(out, netkit.FlowFilter{Family: s.family, Answers: a})
		}
	}
	for a := range s.unlisted {
		if !s.dead[a] {
			out = append(out, netkit.FlowFilter{Family: s.family, Answers: a})
		}
	}
	for a := range s.dead {
		out = append(out, netkit.FlowFilter{Family: s.family, Answers: a}, netkit.FlowFilter{Family: s.family, From: a})
	}
	for port := range s.opened {
		out = append(out, netkit.FlowFilter{Family: s.family, Proto: unix.IPPROTO_UDP, Port: port})
	}
	if (len(out)-1)*connectionsPerFilteredDump >= connections {
		return []netkit.FlowFilter{{Family: s.family}}
	}
	return out
}

// contradicts reports whether a tracked connection is stale and must be deleted.
func (s stale) contradicts(f netkit.Flow) bool {
	if s.lost(f.Answers) || s.ended(f.From) {
		// Skip TCP connections in TIME_WAIT. The kernel starts a new connection for them automatically, and a
		// busy service has tens of thousands of them.
		return f.Proto != unix.IPPROTO_TCP || f.State != tcpTimeWait
	}
	rewritten := f.To != f.Answers
	plain := !rewritten && f.From == f.Asker
	// The source address of the built-in reverse proxy's connections is translated on purpose.
	fromRouter := netkit.RouterRange.Contains(f.Asker) || api.PrivateSourceRange.Contains(f.Asker)
	if !rewritten && !plain && !fromRouter && within(s.fresh, f.To) {
		return true // The connection was masqueraded. A sender that never pauses would keep the wrong source address forever.
	}
	switch f.Proto {
	case unix.IPPROTO_UDP:
		return rewritten && s.left(f.Answers) || plain && s.opened[f.Port]
	case unix.IPPROTO_TCP:
		// A client that is connecting to a removed task would retransmit its SYN to that task until it times out.
		return f.State == tcpSynSent && rewritten && s.left(f.Answers)
	}
	return false
}
