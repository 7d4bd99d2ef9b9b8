package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/volume"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/health"
)

// removalTimeout limits the wait for a node to be demoted, to leave and to be removed.
const removalTimeout = 3 * time.Minute

// retirement is one run of "node rm --drain". Each step starts from the cluster's state, so the command can be repeated.
type retirement struct {
	cli   *command.CLI
	node  swarm.Node
	force bool
	// isOwnNode is true if the client talks to the daemon of the node.
	isOwnNode bool
}

// retire moves everything off a node, and then lets the leader demote the node, make it leave and remove it.
func retire(ctx context.Context, cli *command.CLI, name string, force bool) error {
	node, _, err := cli.Client.NodeInspectWithRaw(ctx, name)
	if errdefs.IsNotFound(err) {
		return fmt.Errorf(`%w: if this command was interrupted before, the node has been removed since; see "shoal node ls"`, err)
	}
	if err != nil {
		return err
	}
	info, err := cli.Client.Info(ctx)
	if err != nil {
		return err
	}
	r := retirement{cli: cli, node: node, force: force, isOwnNode: info.Swarm.NodeID == node.ID}
	err = r.run(ctx)
	if err == nil {
		return nil
	}
	if _, exists := r.lookUp(ctx); !exists {
		return nil // An earlier run had reached the last step, and the leader has finished it meanwhile.
	}
	return err
}

func (r retirement) run(ctx context.Context) error {
	held, err := r.cli.Cluster().RetireNode(ctx, r.node.ID, api.RetireRequest{DryRun: true, Force: r.force})
	if err != nil {
		return err
	}
	if err := r.empty(ctx, held); err != nil {
		return err
	}
	abandoned, err := r.cli.Cluster().RetireNode(ctx, r.node.ID, api.RetireRequest{Force: r.force})
	if err != nil {
		return err
	}
	for _, held := range abandoned {
		r.cli.Warnf("node %s is removed without moving %s", r.name(), held.Description)
	}
	if r.node.Status.State == swarm.NodeStateDown {
		r.cli.Warnf(`node %s is down, so it cannot be told to leave: if its machine is still in the cluster, run "shoal swarm leave" there`, r.name())
	} else {
		fmt.Fprintf(r.cli.Out, "Waiting for node %s to leave the cluster\n", r.name())
	}
	return r.awaitRemoval(ctx)
}

func (r retirement) name() string { return visible.Text(r.node.Description.Hostname) }

// empty moves the node's volumes, drains the node, and waits for its tasks and its other data. held is the result of the dry run.
func (r retirement) empty(ctx context.Context, held []api.HeldData) error {
	m, err := r.cli.Manage()
	if err != nil {
		return err
	}
	tasks, err := r.cli.Client.TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("node", r.node.ID))})
	if err != nil {
		return err
	}
	moves := volume.Evacuation{NodeID: r.node.ID, Node: r.name(), Force: r.force, Staying: map[string]bool{}}
	for _, h := range held {
		if h.Kind == api.HeldVolume && h.Obstacle != "" {
			moves.Staying[h.Name] = true
		}
	}
	if _, err := moves.Run(ctx, r.cli); err != nil {
		return err
	}
	_, err = m.ChangeNode(ctx, r.node.ID, func(spec *swarm.NodeSpec) (bool, error) {
		isDrained := spec.Availability == swarm.NodeAvailabilityDrain
		spec.Availability = swarm.NodeAvailabilityDrain
		return !isDrained, nil
	})
	if err != nil {
		return err
	}
	if err := r.awaitTasks(ctx, tasks); err != nil {
		return err
	}
	staying, err := awaitData(ctx, r.cli, r.node)
	if err != nil || r.force {
		return err
	}
	return failedTransfer(r.node, staying)
}

// awaitTasks waits until the node's tasks run elsewhere. With --force, a service may be left without a task.
func (r retirement) awaitTasks(ctx context.Context, tasks []swarm.Task) error {
	if r.node.Status.State == swarm.NodeStateDown {
		return nil
	}
	err := awaitDrain(ctx, r.cli, r.node, health.RunningReplicas(tasks))
	outage, isOutage := errors.AsType[outageFailure](err)
	if isOutage && r.force {
		for _, line := range outage.services {
			r.cli.Warnf("%s", line)
		}
		return nil
	}
	return err
}

// lookUp returns the node, and false if it has been removed. The node is the zero value if the request has failed.
func (r retirement) lookUp(ctx context.Context) (_ swarm.Node, exists bool) {
	node, _, err := r.cli.Client.NodeInspectWithRaw(ctx, r.node.ID)
	return node, !errdefs.IsNotFound(err)
}

// hasOwnNodeLeft reports whether the client's own daemon has left. The leader removes a node as soon as it has left.
func (r retirement) hasOwnNodeLeft(ctx context.Context) bool {
	info, err := r.cli.Client.Info(ctx)
	return err == nil && info.Swarm.LocalNodeState == swarm.LocalNodeStateInactive
}

func (r retirement) awaitRemoval(ctx context.Context) error {
	changes := r.cli.Cluster().Changes()
	for deadline := time.Now().Add(removalTimeout); time.Now().Before(deadline); {
		node, exists := r.lookUp(ctx)
		if !exists || r.isOwnNode && node.ID == "" && r.hasOwnNodeLeft(ctx) {
			return nil
		}
		isCanceled := node.ID != "" && (node.Spec.Availability != swarm.NodeAvailabilityDrain || node.Spec.Role != swarm.NodeRoleWorker)
		if isCanceled {
			return fmt.Errorf("the removal of node %s was canceled, because its availability or role was changed", r.name())
		}
		if node.ID == "" {
			changes.Failed()
		}
		if !changes.WaitUntil(ctx, deadline) {
			fmt.Fprintf(r.cli.Out, "The removal of node %s continues in the background.\n", r.name())
			return command.ErrInterrupted
		}
	}
	return fmt.Errorf(`cannot confirm that node %s has left within %v; the removal continues in the background: run "shoal node ls" on another manager`,
		r.name(), removalTimeout)
}
