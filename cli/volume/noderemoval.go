package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
)

// RemovalWarnings returns what a user should know after removing a node: the data that the cluster has given up, and the
// volumes that need another home node. It must be called before the removal, and leaves out what the caller cannot list.
func RemovalWarnings(ctx context.Context, cli *command.CLI, nodeRef string) (warnings []string) {
	m, err := cli.Manage()
	if err != nil {
		return nil
	}
	node, _, err := cli.Client.NodeInspectWithRaw(ctx, nodeRef)
	if err != nil {
		return nil
	}
	// A failed list must not prevent the removal.
	all, _ := cli.Cluster().NodeData(ctx, node.ID)
	volumes, _ := m.VolumesOn(ctx, node.ID)
	for _, held := range all {
		if held.IsLastCopy {
			warnings = append(warnings, fmt.Sprintf("node %s had the last copy of %s", node.Description.Hostname, held.Description))
		}
	}
	warnings = slices.Compact(warnings)
	if len(volumes) == 0 {
		return warnings
	}
	var names []string
	for _, v := range volumes {
		names = append(names, v.Name)
	}
	return append(warnings, fmt.Sprintf("node %s has the data of volume %s. If the machine still has the data, join it again. "+
		"Otherwise a volume needs a failover or a restore: \"shoal volume ls\" shows which, and whether it is automatic",
		node.Description.Hostname, strings.Join(names, ", ")))
}
