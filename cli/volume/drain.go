package volume

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/cli/command"
	"shoal/cluster/api"
	"shoal/service/manage"
)

// BeforeDrain handles the volumes whose home node is about to be drained. The services that mount these
// volumes would stop and wait for the node. If move is true, the volumes are moved to other nodes. If offer
// is true, a user at a terminal is asked whether to move them. Otherwise, BeforeDrain prints a warning.
func BeforeDrain(ctx context.Context, cli *command.CLI, nodeID, node string, move, offer bool) error {
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	left, err := m.VolumesOn(ctx, nodeID)
	if errdefs.IsNotFound(err) || err != nil && !move {
		return nil // the leader runs an older release, or the caller may drain nodes but not list services
	}
	if err != nil {
		return err
	}
	if what := manage.PinnedServices(node, left); !move && what != "" {
		if !offer || !cli.AtTerminal() {
			command.PrintWarning(cli.Err, what+manage.PinnedServicesWait)
			return nil
		}
		if move, err = cli.Confirm(what + " Move the node's volumes first?"); err != nil {
			return err
		}
	}
	for move { // one move may include several related volumes
		next := slices.IndexFunc(left, func(s api.VolumeStatus) bool { return s.Type != api.DataHostPath })
		if next < 0 {
			if what := manage.PinnedServices(node, left); what != "" {
				command.PrintWarning(cli.Err, what+" shoal does not move host paths, so it waits until the node is active again.")
			}
			return nil
		}
		if err := start(ctx, cli, cli.Cluster().MoveVolume, api.VolumeMove{Names: []string{left[next].Name}, All: true}, false); err != nil {
			return fmt.Errorf("%w; node %s was not drained", err, node)
		}
		if left, err = m.VolumesOn(ctx, nodeID); err != nil {
			return err
		}
	}
	return nil
}
