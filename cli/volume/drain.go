package volume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// Evacuation moves the volumes of a node that is about to be drained.
type Evacuation struct {
	NodeID, Node string
	// Force also moves volumes whose services leave other data behind.
	Force bool
	// Staying has the names of the volumes that are known to be unable to move.
	Staying map[string]bool
}

// Run moves the volumes one group at a time, and returns those that stay on the node.
func (e Evacuation) Run(ctx context.Context, cli *command.CLI) ([]api.VolumeStatus, error) {
	m, err := cli.Manage()
	if err != nil {
		return nil, err
	}
	skipped := map[string]bool{}
	for {
		left, err := m.VolumesOn(ctx, e.NodeID)
		if err != nil {
			return nil, err
		}
		// A volume with an operation would make the move of its whole group fail.
		next := slices.IndexFunc(left, func(s api.VolumeStatus) bool { return s.Operation != nil && !e.Staying[s.Name] })
		if next >= 0 {
			if err := awaitOperation(ctx, cli, left[next]); err != nil {
				return nil, fmt.Errorf("%w; node %s was not drained", err, e.Node)
			}
			continue
		}
		next = slices.IndexFunc(left, func(s api.VolumeStatus) bool {
			return s.Type != api.DataHostPath && !skipped[s.Name] && !e.Staying[s.Name]
		})
		if next < 0 {
			return left, nil
		}
		volume := left[next]
		err = e.moveAway(ctx, cli, volume)
		if err != nil && ctx.Err() == nil && volume.Type == api.DataProjectFiles && len(volume.Services) == 0 {
			// Services that use each node's own files block the move, but they can run without it.
			command.PrintWarning(cli.Err, fmt.Sprintf("volume %s stays on node %s: %v", volume.Name, e.Node, err))
			skipped[volume.Name] = true
		} else if err != nil {
			return nil, fmt.Errorf("%w; node %s was not drained", err, e.Node)
		}
	}
}

// awaitOperation waits for the operation of a volume, such as a backup, or the move that an interrupted drain has started.
func awaitOperation(ctx context.Context, cli *command.CLI, volume api.VolumeStatus) error {
	op := volume.Operation
	if op.Kind == api.OperationMove {
		return followDrainMove(ctx, cli, api.Started{ID: op.ID, Volumes: []string{volume.Name}, Node: op.Node})
	}
	fmt.Fprintf(cli.Out, "%s: waiting for its %s to finish\n", volume.Name, op.Kind)
	return watch(ctx, cli, volume.Name, func(s *api.VolumeStatus) (bool, error) {
		return s == nil || s.Operation == nil || s.Operation.ID != op.ID, nil
	})
}

// moveAway moves a volume and its group to another node.
func (e Evacuation) moveAway(ctx context.Context, cli *command.CLI, volume api.VolumeStatus) error {
	move := api.VolumeMove{Names: []string{volume.Name}, All: true, Force: e.Force}
	var err error
	move.Node, err = e.nodeOfStack(ctx, cli, volume)
	if err != nil {
		return err
	}
	started, err := cli.Cluster().MoveVolume(ctx, move)
	if move.Node != "" && (errdefs.IsFailedPrecondition(err) || errdefs.IsInvalidArgument(err)) {
		move.Node = ""
		started, err = cli.Cluster().MoveVolume(ctx, move)
	}
	if err != nil {
		return err
	}
	return followDrainMove(ctx, cli, started)
}

// startWait limits how long a drain waits for the services of one volume before it moves the next volume.
const startWait = 30 * time.Second

// followDrainMove is like follow, but a service that does not run is only a warning. It must not keep other data on the node.
func followDrainMove(ctx context.Context, cli *command.CLI, started api.Started) error {
	p, err := awaitData(ctx, cli, started)
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	switch err := p.awaitServices(limited); {
	case ctx.Err() != nil:
		return command.ErrInterrupted
	case limited.Err() != nil:
		cli.Warnf("%s: not all services run with the data yet: 'shoal service ls' shows them", p.names)
	case err != nil:
		cli.Warnf("%v", err)
	}
	return nil
}

// nodeOfStack returns the ID of an active node that has other unused volumes of an unused volume's stack, or "". After
// "shoal down", no service shows which volumes belong together, and the stack could not start if they were separated.
func (e Evacuation) nodeOfStack(ctx context.Context, cli *command.CLI, volume api.VolumeStatus) (string, error) {
	if volume.Stack == "" || len(volume.Services) > 0 {
		return "", nil
	}
	all, err := cli.Cluster().Volumes(ctx, endpoint.VolumeParams{})
	if err != nil {
		return "", err
	}
	for _, other := range all {
		if other.Stack != volume.Stack || len(other.Services) > 0 || other.NodeID == "" || other.NodeID == e.NodeID {
			continue
		}
		n, _, err := cli.Client.NodeInspectWithRaw(ctx, other.NodeID)
		if err == nil && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive {
			return n.ID, nil
		}
	}
	return "", nil
}
