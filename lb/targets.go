package lb

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The kernel cannot translate between IPv4 and IPv6. If no task of a published port is reachable over IPv6,
// the userspace proxy accepts the IPv6 clients and connects to the tasks' IPv4 addresses, as the container
// engine's proxy does for "docker run -p".

// dnsPort is never opened on all addresses by the userspace proxy, because the DNS server for containers
// listens on that port.
const dnsPort = 53

// translates reports whether the userspace proxy may forward a port's IPv6 clients to IPv4 addresses.
func (v version) translates(p api.Port) bool {
	hasSocket := p.Protocol == "tcp" || p.Protocol == "udp"
	return v.published && hasSocket && (p.Published != dnsPort || len(p.HostIPs) > 0)
}

// byIPv4 returns a copy of this backend selector that picks the tasks' IPv4 addresses instead of their IPv6
// addresses.
func (n entry) byIPv4() entry {
	n.version = version{}
	return n
}

// targets holds the IP addresses of a service's tasks and of its canary's tasks.
type targets struct {
	stable, canary []netip.Addr
	share          int // the canary's share of the traffic, in percent
}

// targets returns the IP addresses, on one network, of the service's tasks and of its canary's tasks. The
// filter functions fit and fitCanary select which tasks of each group are included. The parameter canary is
// nil if the service has no canary.
func (n entry) targets(e, canary *api.Endpoint, network string, fit, fitCanary test) targets {
	t := targets{stable: n.backends(e, network, fit)}
	if canary != nil {
		t.canary, t.share = n.backends(canary, network, fitCanary), canary.Canary.Share
	}
	return t
}

func (t targets) backends() []netip.Addr { return weightedBackends(t.stable, t.canary, t.share) }

// port builds the table entry for a port that is published through the routing mesh. ok is false if the tasks
// are unreachable over this IP version. The port then stays available to other programs on the host.
func (n entry) port(e, canary *api.Endpoint, ingress string, p api.Port, index portIndex) (_ Port, ok bool) {
	port := Port{
		Protocol: p.Protocol, Published: p.Published, Target: p.Target,
		ProxyProtocol: e.ProxyProtocol && p.Protocol == "tcp", Sleeper: sleeper(e), Recovery: portRecovery(e, p),
		FormerTargets: n.formerTargets(e, ingress, p, index),
	}
	fit := selectBackendFilter(listensOn(p, index), e, canary)
	ipv4 := n.byIPv4().targets(e, canary, ingress, fit, fit)
	if !n.ipv6 {
		port.Backends = ipv4.backends()
		return port, true
	}
	fitIPv6 := func(b *api.Backend) bool { return fit(b) && index.of(b).acceptsIPv6(p) }
	ipv6 := n.targets(e, canary, ingress, fitIPv6, fitIPv6)
	// If only the stable tasks or only the canary tasks accepted IPv6, that group would receive all IPv6 clients.
	lacksStable := len(ipv6.stable) == 0 && len(ipv4.stable) > 0
	lacksCanary := len(ipv6.canary) == 0 && len(ipv4.canary) > 0
	if (lacksStable || lacksCanary) && n.translates(p) {
		port.Backends, port.ToIPv4 = ipv4.backends(), true
		return port, true
	}
	port.Backends = ipv6.backends()
	return port, len(port.Backends) > 0 || !lacksStable && !lacksCanary
}

// formerTargets returns Port.FormerTargets. The IPv6 table has both addresses of a task, because it may forward to either.
func (n entry) formerTargets(e *api.Endpoint, ingress string, p api.Port, index portIndex) map[netip.Addr]uint16 {
	if len(e.FormerPorts) == 0 {
		return nil
	}
	former := map[netip.Addr]uint16{}
	for i := range e.Backends {
		b := &e.Backends[i]
		for _, a := range []netip.Addr{n.addr(b, ingress), n.byIPv4().addr(b, ingress)} {
			if target := index.of(b).targetOf(p); target != p.Target && a.IsValid() {
				former[a] = target
			}
		}
	}
	return former
}

// vip returns the backends for a service's virtual IP on a network.
func (n entry) vip(e, canary *api.Endpoint, network string) VIP {
	fitCanary := selectBackendFilter(listens, e, canary)
	vip := VIP{Backends: n.targets(e, canary, network, anyTask, fitCanary).backends(), Sleeper: sleeper(e)}
	switch {
	case len(vip.Backends) > 0:
	case n.ipv6 && len(n.byIPv4().targets(e, canary, network, anyTask, fitCanary).backends()) > 0:
		// The service already has running tasks, which are unreachable over IPv6, so an IPv6 client would
		// wait in vain for a task to start.
		vip.Sleeper = nil
	case vip.Sleeper == nil: // The clients of a service that scales to zero wait until a task is ready.
		vip.Backends = n.startedTasks(e, network)
	}
	return vip
}
