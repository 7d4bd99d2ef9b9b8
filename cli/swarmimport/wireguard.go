package swarmimport

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// hasPublicNode reports whether one of the nodes has a public IP address.
func hasPublicNode(nodes []Node) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool {
		addr, err := netip.ParseAddr(n.Addr)
		return err == nil && api.Public(addr)
	})
}

// usesWireGuard reports whether a new cluster of these nodes gets a WireGuard network. The first node's daemon knows
// only its own address, and its cluster would refuse a later node with a public IP address after that node has left
// the old cluster.
func usesWireGuard(f flags.Set, nodes []Node) bool {
	if f.Changed("wireguard") {
		return f.Bool("wireguard")
	}
	return hasPublicNode(nodes)
}

// checkWireGuard returns an error if this machine could not join the WireGuard network that the nodes will have.
func (s *importer) checkWireGuard(f flags.Set, nodes []Node) error {
	if !usesWireGuard(f, nodes) {
		return nil
	}
	if err := s.checks.WireGuard(); err != nil {
		return fmt.Errorf("nothing was changed: this machine cannot be in the new cluster's WireGuard network: %w; "+
			"for a cluster that does not encrypt the traffic between its nodes, use --wireguard=false", err)
	}
	return nil
}

// initRequest returns the request with which this node creates the new cluster.
func initRequest(f flags.Set, j *journal) api.InitRequest {
	request := api.InitRequest{InitRequest: j.Objects.Cluster}
	request.ListenAddr, request.AdvertiseAddr = command.DefaultListenAddr, j.Node.Addr
	if on := usesWireGuard(f, append([]Node{j.Node}, j.Next...)); on || f.Changed("wireguard") {
		request.ChooseWireGuard(on)
	}
	return request
}
