package api

import "net/netip"

// ClusterPaths is what some nodes know of their paths through the Underlay.
type ClusterPaths struct {
	// Nodes are all that have an address in it, also those that were not asked; none if the cluster has no Underlay.
	Nodes []NodePaths
	// Measured is set if the nodes looked for all their paths. Otherwise they report only those in use.
	Measured bool `json:",omitempty"`
}

// NodePaths is a node of the Underlay. If it was asked, it has a Status or an Error.
type NodePaths struct {
	ID, Name  string
	Addr      netip.Addr
	Endpoints []netip.AddrPort `json:",omitempty"` // see NodeUnderlay
	Down      bool             `json:",omitempty"`
	Status    *UnderlayStatus  `json:",omitempty"`
	Error     string           `json:",omitempty"`
}

// Describe returns the kind of path for people. relay is the name of the node at Via.
func (p Path) Describe(relay string) string {
	switch p.Kind {
	case PathTCP:
		return "over TCP"
	case PathRelay:
		return "through " + relay
	}
	return string(p.Kind)
}
