package clusterapi

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	// maxMeasuredPaths limits how many node-to-node network paths one request may ask nodes to measure,
	// because each path costs a handshake and probes. The limit covers all paths between 32 nodes.
	maxMeasuredPaths = 1000
	// maxListedPaths limits the number of node-to-node network paths in a response. The limit covers all
	// paths between 200 nodes.
	maxListedPaths = 40000
)

// Paths asks nodes how they reach the others through the cluster's WireGuard network.
func Paths(ctx context.Context, c *control.Control, req endpoint.PathsParams) (api.ClusterPaths, error) {
	v, out := c.View(), api.ClusterPaths{Nodes: []api.NodePaths{}}
	if cl := v.Cluster(); cl == nil || !cl.Underlay.On() || c.Paths == nil {
		return out, nil
	}
	chosen, err := Nodes(c, req.Filters)
	if err != nil {
		return out, err
	}
	var asked []string
	for _, d := range chosen {
		leads := d.ManagerStatus != nil && d.ManagerStatus.Leader
		if n, ok := v.Nodes.Get(d.ID); ok && n.Underlay.Addr.IsValid() && (leads || !req.Leader) {
			asked = append(asked, n.ID)
		}
	}
	paths := len(asked) * (v.Nodes.Len() - 1)
	if paths > maxListedPaths {
		return out, control.Invalid("%d nodes have %d network paths to other nodes, but at most %d can be listed: "+
			"select fewer nodes with --filter", len(asked), paths, maxListedPaths)
	}
	out.Measured = req.Measure && (paths <= maxMeasuredPaths || len(asked) == 1)
	answers := c.Paths.NodePaths(ctx, asked, out.Measured)
	for n := range v.Nodes.All() {
		if n.Underlay.Addr.IsValid() {
			p := answers[n.ID]
			p.ID, p.Name, p.Addr, p.Endpoints = n.ID, control.NodeName(v, n.ID), n.Underlay.Addr, n.Underlay.Endpoints
			p.Down = n.Status.State == swarm.NodeStateDown
			out.Nodes = append(out.Nodes, p)
		}
	}
	return out, nil
}
