package remote

import (
	"context"
	"net/netip"
	"slices"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/service/control"
)

// PortOwners returns which of the given ports are in use on this machine by something other than the routing mesh, and
// which process or container uses each. Containers are checked first, because a container's published port belongs to a
// helper process of the engine, or to no process if the engine uses only firewall rules.
func (n *Node) PortOwners(ctx context.Context, ports []api.Port) ([]api.PortOwner, error) {
	publishers, err := n.Engine.Ports.Publishers(ctx)
	if err != nil {
		n.Log.Warn("cannot ask the engine which container publishes a port", zap.Error(err))
	}
	hasSocket := map[string]map[uint16]bool{}
	owners := []api.PortOwner{}
	for _, p := range ports {
		if hasSocket[p.Protocol] == nil {
			numbers, err := n.SocketPorts(p.Protocol)
			if err != nil {
				return nil, err
			}
			hasSocket[p.Protocol] = sets.Of(numbers)
		}
		found := api.PortOwner{Protocol: p.Protocol, Port: p.Published}
		if name := publishers.Of(p); name != "" {
			found.Owner = "container " + name
		} else if hasSocket[p.Protocol][p.Published] {
			if found.Owner, err = n.PortOwner(p); err != nil {
				return nil, err
			}
		}
		if found.Owner != "" {
			owners = append(owners, found)
		}
	}
	return owners, nil
}

// maxAskedPorts is how many ports one question to the nodes has, so that it fits into a frame of the session.
const maxAskedPorts = 4000

// InUse implements control.PortChecker. It asks only the nodes that have reported one of the ports as
// possibly in use. Those nodes know whether the port is still in use, and by which process or container.
func (n *Nodes) InUse(ctx context.Context, ports []api.Port) ([]control.NodePortOwner, error) {
	var found []control.NodePortOwner
	for part := range slices.Chunk(ports, maxAskedPorts) {
		found = append(found, n.ownersOf(ctx, part)...)
	}
	return found, nil
}

func (n *Nodes) ownersOf(ctx context.Context, ports []api.Port) (found []control.NodePortOwner) {
	nodes := n.Sessions.MayHave(ports)
	if len(nodes) == 0 {
		return nil
	}
	for nodeID, owners := range askAll(ctx, n, portsCall, ports, nodes...) {
		name := nodeID
		if n, ok := n.Store.View().Nodes.Get(nodeID); ok {
			name = n.Description.Hostname
		}
		for _, o := range owners {
			found = append(found, control.NodePortOwner{Node: name, PortOwner: o})
		}
	}
	return found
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
