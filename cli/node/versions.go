package node

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// withVersions adds the version of shoal to each node. Versions stay empty if their request fails: "node ls" must also
// work where only Docker's client does, such as through a socket proxy without TLS.
func withVersions(ctx context.Context, cli *command.CLI, in command.Input, nodes []swarm.Node) []api.NodeWithReason {
	versions := map[string]string{}
	if len(nodes) > 0 && !in.Bool("quiet") {
		described, _ := cli.Cluster().NodesWithReasons(ctx, in.Filters())
		for _, n := range described {
			versions[n.ID] = n.ShoalVersion
		}
	}
	var out []api.NodeWithReason
	for _, n := range nodes {
		out = append(out, api.NodeWithReason{Node: n, ShoalVersion: versions[n.ID]})
	}
	return out
}
