package lb

import (
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// SharedNetwork describes a client (in the subnet From) whose traffic is forwarded to a task's IP address
// (To) on a different network, although the task is also attached to the client's network. The task would
// reply to a UDP datagram from its address on the client's network, which the client does not expect. TCP is
// not affected, because a connection always replies from the address that the client connected to.
type SharedNetwork struct {
	From netip.Prefix
	To   netip.Addr
}

// sharedNetworks returns the SharedNetwork entries for the tasks of a service that publishes UDP ports.
func (v version) sharedNetworks(state *api.NodeState, e *api.Endpoint, ingress string) (out []SharedNetwork) {
	for _, b := range e.Backends {
		if anyUDP(e.Ports) {
			for _, at := range b.Networks {
				if at.NetworkID == ingress {
					out = v.appendSharedNetworks(out, state, b, at)
				}
			}
		}
		if state.Tasks[b.TaskID] != nil && anyUDP(b.Ports) {
			if at, ok := v.externalAttachment(b.Networks, state.Networks); ok {
				out = v.appendSharedNetworks(out, state, b, at)
			}
		}
	}
	return out
}

func anyUDP(ports []api.Port) bool {
	return slices.ContainsFunc(ports, func(p api.Port) bool { return p.Protocol == "udp" })
}

// appendSharedNetworks appends an entry for each subnet that the task is attached to, except for the subnets
// of the network through which the routing mesh reaches the task (the parameter "on"). UDP clients in the
// listed subnets would get replies from an unexpected IP address.
func (v version) appendSharedNetworks(out []SharedNetwork, state *api.NodeState, b api.Backend, on api.Attachment) []SharedNetwork {
	to := v.addr(on)
	for _, at := range b.Networks {
		if at.NetworkID == on.NetworkID || !v.addr(at).IsValid() || !to.IsValid() {
			continue
		}
		if n := state.Networks[at.NetworkID]; n != nil && (v.ipv6 || len(n.Subnets) > 1) {
			for _, s := range v.subnets(n) {
				out = append(out, SharedNetwork{s, to})
			}
			continue
		}
		out = append(out, SharedNetwork{at.Addr.Masked(), to})
	}
	return out
}
