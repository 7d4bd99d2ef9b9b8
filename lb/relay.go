package lb

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"shoal/internal/api"
)

// CompileRelay returns the table of a node that has none of the cluster's networks, and
// thus no route to tasks: a published port leads to the same port of the nodes that have
// tasks behind it, and these choose a task. Tasks on muted nodes, given by node ID, do not
// count. It never leads to this node or to another that would only relay, or a connection
// could loop forever.
func CompileRelay(state *api.NodeState, muted map[string]bool) Table {
	t, from := Table{NodeAddr: state.Node.ReplyAddr()}, entry{node: state.Node, muted: muted}
	taken := map[[2]any]bool{}
	for _, id := range slices.Sorted(maps.Keys(state.Endpoints)) {
		e := state.Endpoints[id]
		for _, p := range e.Ports {
			k := [2]any{p.Protocol, p.Published}
			if p.Published == 0 || len(p.HostIPs) > 0 {
				continue // the other node would not accept what comes from here
			}
			if taken[k] {
				t.Contested = true
				continue
			}
			taken[k] = true
			nodes := from.relays(e, state.Peers, fittest(listensOn(p), e, nil))
			t.Ports = append(t.Ports, Port{Protocol: p.Protocol, Published: p.Published, Target: p.Published, Backends: nodes, Sleeper: sleeper(e)})
		}
	}
	slices.SortFunc(t.Ports, comparePorts)
	return t
}

// relays returns the addresses of the nodes that have tasks of a service, and get new
// connections. Each of them prefers tasks of its own zone, too.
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
