package lb

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// hostPort is a port that a task publishes in host mode. If hostIPs is not empty, the port is open only on
// those host IP addresses.
type hostPort struct {
	Port
	hostIPs []netip.Addr
}

// hostPorts returns the ports that a service's tasks on this node publish in host mode. The Docker engine
// cannot publish them, because it publishes ports only for containers on its own bridge networks. The engine
// does publish the ports of tasks that are not on any cluster network.
func (v version) hostPorts(state *api.NodeState, e *api.Endpoint) (out []hostPort) {
	for _, b := range e.Backends {
		if state.Tasks[b.TaskID] == nil {
			continue // The task runs on another node.
		}
		reported := portIndex{}.of(&b)
		for _, p := range b.Ports {
			port := Port{Protocol: p.Protocol, Published: p.Published, Target: p.Target, ProxyProtocol: e.ProxyProtocol && p.Protocol == "tcp"}
			at, ok := v.externalAddr(b.Networks, state.Networks)
			if v.translates(p) && (!ok || !reported.acceptsIPv6(p)) {
				at, ok = version{}.externalAddr(b.Networks, state.Networks)
				port.ToIPv4 = true
			}
			if ok {
				port.Backends = []netip.Addr{at}
				out = append(out, hostPort{port, p.HostIPs})
			}
		}
	}
	return out
}

// HostPortsAt returns the host-mode ports that the routing mesh forwards to the local task with the given
// IPv4 address.
func HostPortsAt(state *api.NodeState, addr netip.Addr) []api.Port {
	for id, a := range state.Tasks {
		e := state.Endpoints[a.Task.ServiceID]
		if at, ok := (version{}).externalAddr(a.Task.Networks, state.Networks); !ok || at != addr {
			continue
		}
		if ports := oneOffPorts(a); len(ports) > 0 {
			return ports
		}
		if e == nil {
			continue
		}
		if i := slices.IndexFunc(e.Backends, func(b api.Backend) bool { return b.TaskID == id }); i >= 0 {
			return e.Backends[i].Ports
		}
	}
	return nil
}

// externalAddr returns the IP address at which clients outside a task's networks reach the task. This is its
// address on the first network that is not internal.
func (v version) externalAddr(at []api.Attachment, networks map[string]*api.Network) (a netip.Addr, ok bool) {
	on, ok := v.externalAttachment(at, networks)
	return v.addr(on), ok
}

func (v version) externalAttachment(at []api.Attachment, networks map[string]*api.Network) (api.Attachment, bool) {
	for _, on := range at {
		if n := networks[on.NetworkID]; v.addr(on).IsValid() && n != nil && !n.Spec.Internal {
			return on, true
		}
	}
	return api.Attachment{}, false
}
