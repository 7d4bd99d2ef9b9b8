package lb

import (
	"net/netip"
	"slices"

	"shoal/internal/api"
)

// hostPort is a port that a task publishes in host mode, and the only addresses that it is open on,
// if there are any.
type hostPort struct {
	Port
	hostIPs []netip.Addr
}

// hostPorts returns the ports that a service's tasks on this node publish in host mode. The
// engine cannot do that: it publishes only ports of containers on its own bridges. It does
// publish those of tasks on none of the cluster's networks.
func (v version) hostPorts(state *api.NodeState, e *api.Endpoint) (out []hostPort) {
	for _, b := range e.Backends {
		if state.Tasks[b.TaskID] == nil {
			continue // on another node
		}
		at, ok := v.externalAddr(b.Networks, state.Networks)
		if !ok {
			continue
		}
		for _, p := range b.Ports {
			out = append(out, hostPort{Port{
				Protocol: p.Protocol, Published: p.Published, Target: p.Target,
				Backends: []netip.Addr{at}, ProxyProtocol: e.ProxyProtocol && p.Protocol == "tcp",
			}, p.HostIPs})
		}
	}
	return out
}

// HostPortsAt returns the ports in host mode that the mesh leads to the task of this node at an IPv4 address.
func HostPortsAt(state *api.NodeState, addr netip.Addr) []api.Port {
	for id, a := range state.Tasks {
		e := state.Endpoints[a.Task.ServiceID]
		if at, ok := (version{}).externalAddr(a.Task.Networks, state.Networks); !ok || at != addr || e == nil {
			continue
		}
		if i := slices.IndexFunc(e.Backends, func(b api.Backend) bool { return b.TaskID == id }); i >= 0 {
			return e.Backends[i].Ports
		}
	}
	return nil
}

// externalAddr returns the address at which clients outside of a task's networks reach it: on the
// first network that is not internal.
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
