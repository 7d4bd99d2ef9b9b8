package observe

import (
	"context"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// hiddenFileWarnings returns the nodes' warnings that files which containers wrote hide newer files of the project.
func hiddenFileWarnings(ctx context.Context, cluster Details, s swarm.Service, tasks []api.TaskWithReason) (warnings []string) {
	for _, t := range tasks {
		if t.Status.State != swarm.TaskStateRunning {
			continue
		}
		for _, note := range api.NotesWith(api.TaskWarnings(t.Status, t.Reason), api.ReasonHiddenFiles) {
			warning := fmt.Sprintf("service %s: node %s: %s", s.Spec.Name, hostnameOf(ctx, cluster, t.NodeID), note.Text)
			if !slices.Contains(warnings, warning) {
				warnings = append(warnings, warning)
			}
		}
	}
	return warnings
}

// hostnameOf returns the hostname of a node, or its ID if the caller may not read the node.
func hostnameOf(ctx context.Context, cluster Details, nodeID string) string {
	nodes, err := cluster.NodesWithReasons(ctx, filters.NewArgs(filters.Arg("id", nodeID)))
	if err != nil || len(nodes) == 0 {
		return nodeID
	}
	return nodes[0].Description.Hostname
}
