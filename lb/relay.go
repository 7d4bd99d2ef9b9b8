package lb

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// CompileRelay returns the load balancer table for a node that cannot use the cluster's networks and
// therefore has no route to tasks. Each published port is forwarded to the same port on the nodes that run
// the service's tasks, and those nodes choose a task. Tasks on the nodes whose IDs are in muted are ignored.
// A port is never forwarded to this node or to another node that would only relay it, because a connection
// could then loop forever.
func CompileRelay(state *api.NodeState, muted map[string]bool) Table {
	t, from := Table{NodeAddr: state.Node.ReplyAddr()}, entry{node: state.Node, muted: muted}
	taken := map[[2]any]bool{}
	for _, id := range slices.Sorted(maps.Keys(state.Endpoints)) {
		e := state.Endpoints[id]
		index := portIndex{}
		for _, p := range e.Ports {
			k := [2]any{p.Protocol, p.Published}
			if p.Published == 0 || len(p.HostIPs) > 0 {
				continue // Skip this port, because the other node would not accept connections to it that are relayed from this node.
			}
			if taken[k] {
				t.Contested = true
				continue
			}
			taken[k] = true
			nodes := from.relays(e, state.Peers, selectBackendFilter(listensOn(p, index), e, nil))
			t.Ports = append(t.Ports, Port{
				Protocol: p.Protocol, Published: p.Published, Target: p.Published, Backends: nodes,
				Sleeper: sleeper(e), Recovery: portRecovery(e, p),
			})
		}
	}
	slices.SortFunc(t.Ports, comparePorts)
	return t
}

// relays returns the IP addresses of the nodes that run tasks of a service and should get new connections.
// Each of those nodes also prefers the tasks in its own zone.
func (n entry) relays(e *api.Endpoint, peers map[string]api.Peer, fit test) []netip.Addr {
	own := n.node.Addrs()
	at := func(p api.Peer) netip.Addr { return cmp.Or(own.TunnelTo(p.Addrs()), p.DataPath) }
	relays := func(b *api.Backend) bool {
		p, ok := peers[b.NodeID]
		return ok && fit(b) && !p.Networkless && !n.muted[b.NodeID] && p.DataPath.IsValid()
	}
	var out []netip.Addr
	zone := n.zone(e, relays)
	for i := range e.Backends {
		if b := &e.Backends[i]; relays(b) && (zone == "" || b.Zone == zone) {
			out = append(out, at(peers[b.NodeID]))
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}
