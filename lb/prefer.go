package lb

import (
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// entry describes the node through which clients connect, and holds the IDs of the nodes whose tasks must not
// get those clients' connections.
type entry struct {
	node  *api.Node
	muted map[string]bool
	version
}

// zone returns this node's value for the node label by which a service prefers nearby tasks, if a usable
// backend has the same value. Only such backends then get new connections. Otherwise zone returns "", and all
// backends get connections.
func (n entry) zone(e *api.Endpoint, serves func(*api.Backend) bool) string {
	if e.Prefer == "" || n.node == nil {
		return ""
	}
	own := n.node.Label(e.Prefer)
	if own == "" {
		return ""
	}
	for i := range e.Backends {
		if b := &e.Backends[i]; b.Zone == own && serves(b) {
			return own
		}
	}
	return ""
}

// addr returns the IP address at which clients reach a task on a network, or the zero Addr if they cannot reach it.
func (n entry) addr(b *api.Backend, network string) netip.Addr {
	if n.muted[b.NodeID] || n.cut[network] && b.NodeID != n.node.ID {
		return netip.Addr{}
	}
	for _, at := range b.Networks {
		if at.NetworkID == network {
			return n.version.addr(at)
		}
	}
	return netip.Addr{}
}

// zoneOn is like zone, but considers only tasks that are reachable on the given network and satisfy the fit
// predicate.
func (n entry) zoneOn(e *api.Endpoint, network string, fit test) string {
	return n.zone(e, func(b *api.Backend) bool { return fit(b) && n.addr(b, network).IsValid() })
}
