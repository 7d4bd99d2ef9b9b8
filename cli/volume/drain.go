package volume

import (
	"context"
	"fmt"
	"slices"

	"shoal/cli/command"
	"shoal/cluster/api"
	"shoal/service/rollout/manage"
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
	if err != nil && !move {
		return nil // the caller may drain nodes but not list services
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
	skipped := map[string]bool{}
	for move { // one move may include several related volumes
		next := slices.IndexFunc(left, func(s api.VolumeStatus) bool { return s.Type != api.DataHostPath && !skipped[s.Name] })
		if next < 0 {
			if what := manage.PinnedServices(node, left); what != "" {
				command.PrintWarning(cli.Err, what+" shoal does not move host paths, so the tasks wait until the node is active again.")
			}
			return nil
		}
		volume := left[next]
		err = moveAway(ctx, cli, volume)
		if err != nil && ctx.Err() == nil && volume.Type == api.DataProjectFiles && len(volume.Services) == 0 {
			// Services that use each node's own files block the move, but they can run without it.
			command.PrintWarning(cli.Err, fmt.Sprintf("volume %s stays on node %s: %v", volume.Name, node, err))
			skipped[volume.Name] = true
		} else if err != nil {
			return fmt.Errorf("%w; node %s was not drained", err, node)
		}
		if left, err = m.VolumesOn(ctx, nodeID); err != nil {
			return err
		}
	}
	return nil
}

// moveAway moves a volume to another node. If an interrupted drain has already started the move, moveAway waits for it.
func moveAway(ctx context.Context, cli *command.CLI, volume api.VolumeStatus) error {
	if op := volume.Operation; op != nil && op.Kind == api.OperationMove {
		return follow(ctx, cli, api.Started{ID: op.ID, Volumes: []string{volume.Name}, Node: op.Node}, false)
	}
	return start(ctx, cli, cli.Cluster().MoveVolume, api.VolumeMove{Names: []string{volume.Name}, All: true}, false)
}
