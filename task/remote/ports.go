package remote

import (
	"context"
	"net/netip"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/service/control"
)

// portOwners returns which of the given ports are in use on this machine, and which process or container uses
// each port.
func (n *Node) portOwners(ctx context.Context, ports []api.Port) ([]api.PortOwner, error) {
	owners := []api.PortOwner{}
	for _, p := range ports {
		owner, err := n.HeldBy(ctx, p)
		if err != nil {
			return nil, err
		}
		if owner != "" {
			owners = append(owners, api.PortOwner{Protocol: p.Protocol, Port: p.Published, Owner: owner})
		}
	}
	return owners, nil
}

// HeldBy returns the name of the container or process that uses a port, or "" if only the routing mesh or
// nothing uses it. Containers are checked first, because a container's published port belongs to a helper
// process of the engine, or to no process if the engine uses only firewall rules.
func (n *Node) HeldBy(ctx context.Context, p api.Port) (string, error) {
	name, err := n.Engine.Ports.PublishedBy(ctx, p)
	if err != nil {
		n.Log.Warn("cannot ask the engine which container publishes a port", zap.Error(err))
	}
	if name != "" {
		return "container " + name, nil
	}
	return n.PortOwner(p)
}

// InUse implements control.PortChecker. It asks only the nodes that have reported one of the ports as
// possibly in use. Those nodes know whether the port is still in use, and by which process or container.
func (n *Nodes) InUse(ctx context.Context, ports []api.Port) ([]control.NodePortOwner, error) {
	nodes := n.Sessions.MayHave(ports)
	if len(nodes) == 0 {
		return nil, nil
	}
	var found []control.NodePortOwner
	for nodeID, owners := range askAll(ctx, n, portsCall, ports, nodes...) {
		name := nodeID
		if n, ok := n.Store.View().Nodes.Get(nodeID); ok {
			name = n.Description.Hostname
		}
		for _, o := range owners {
			found = append(found, control.NodePortOwner{Node: name, PortOwner: o})
		}
	}
	return found, nil
}

// addressesCall asks a node which of the given IP addresses are already used by another machine on its local network.
var addressesCall = session.Question[[]netip.Prefix, []api.TakenAddr]{Name: "taken-addresses"}

func (n *Node) takenAddresses(ctx context.Context, all []netip.Prefix) ([]api.TakenAddr, error) {
	return n.Probe(ctx, all), nil
}

// Taken implements control.LinkProber.
func (n *Nodes) Taken(ctx context.Context, all []netip.Prefix, nodeIDs []string) map[string][]api.TakenAddr {
	if len(nodeIDs) == 0 {
		return nil
	}
	return askAll(ctx, n, addressesCall, all, nodeIDs...)
}
