package volume

import (
	"context"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
)

// RemovalWarning returns what a user should know after removing a node that is the home of volumes. It returns "" if
// the node has none, or if the caller cannot list them.
func RemovalWarning(ctx context.Context, cli *command.CLI, nodeRef string) string {
	m, err := cli.Manage()
	if err != nil {
		return ""
	}
	node, _, err := cli.Client.NodeInspectWithRaw(ctx, nodeRef)
	if err != nil {
		return ""
	}
	volumes, err := m.VolumesOn(ctx, node.ID)
	if err != nil || len(volumes) == 0 {
		return ""
	}
	var names []string
	for _, v := range volumes {
		names = append(names, v.Name)
	}
	return fmt.Sprintf("node %s has the data of volume %s. If the machine still has the data, join it again. "+
		"Otherwise a volume needs a failover or a restore: \"shoal volume ls\" shows which, and whether it is automatic",
		node.Description.Hostname, strings.Join(names, ", "))
}
