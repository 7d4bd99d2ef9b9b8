package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/progress"
	"github.com/shoal-cluster/shoal/cli/volume"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// beforeDrain warns about the data that draining a node leaves behind, and moves the node's volumes if the
// user asks for it. Volumes are moved first, because after the drain their services would be down for the
// whole move. It returns the IDs of the services that lose a task to the drain, and whether the user wants the data moved.
func beforeDrain(ctx context.Context, cli *command.CLI, m manage.Client, in command.Input) (displaced []string, movesData bool, err error) {
	if in.Text("availability") != string(swarm.NodeAvailabilityDrain) {
		if in.Bool("move-volumes") {
			return nil, false, errors.New("--move-volumes applies only when draining a node: add --availability drain")
		}
		return nil, false, nil
	}
	node, tasks, err := m.CheckDrain(ctx, in.Args[0])
	if err != nil {
		return nil, false, err
	}
	displaced = health.RunningReplicas(tasks)
	name := node.Description.Hostname
	volumes, _ := m.VolumesOn(ctx, node.ID) // The caller may drain nodes without the permission to list volumes.
	pinned := manage.PinnedServices(name, volumes)
	movesData = in.Bool("move-volumes")
	stopsServices := in.Changed("move-volumes") && !movesData
	paths := slices.DeleteFunc(slices.Clone(volumes), func(v api.VolumeStatus) bool { return v.Type != api.DataHostPath })
	if !stopsServices && causesAvoidableOutage(ctx, cli, node, paths, displaced) {
		return nil, false, errors.New(manage.PinnedServices(name, paths) + " The node was not drained, because shoal does not move host paths: " +
			`stop the services first with "shoal service stop", or add --move-volumes=false to stop them until the node is active again`)
	}
	if !in.Changed("move-volumes") && causesAvoidableOutage(ctx, cli, node, volumes, displaced) {
		if err := confirmMove(ctx, cli, pinned); err != nil {
			return nil, false, err
		}
		movesData = true
	}
	if !movesData {
		if pinned != "" {
			command.PrintWarning(cli.Err, pinned+manage.PinnedServicesWait)
		}
		return displaced, false, nil
	}
	volumes, err = volume.Evacuation{NodeID: node.ID, Node: name}.Run(ctx, cli)
	if pinned := manage.PinnedServices(name, volumes); err == nil && pinned != "" {
		command.PrintWarning(cli.Err, pinned+" shoal does not move host paths, so the tasks wait until the node is active again.")
	}
	return displaced, true, err
}

// causesAvoidableOutage reports whether a drain would stop a running service that needs the node's volumes, although the
// cluster has another node. running has the IDs of the services with a running task on the node.
func causesAvoidableOutage(ctx context.Context, cli *command.CLI, node swarm.Node, volumes []api.VolumeStatus, running []string) bool {
	if !isInService(node) || !slices.ContainsFunc(volumes, manage.PinsServices) {
		return false
	}
	// If a list fails, the drain counts as an outage, because the flag decides in both directions.
	nodes, err := cli.Client.NodeList(ctx, swarm.NodeListOptions{})
	isOther := func(n swarm.Node) bool { return n.ID != node.ID && isInService(n) }
	if err == nil && !slices.ContainsFunc(nodes, isOther) {
		return false
	}
	services, err := cli.Client.ServiceList(ctx, swarm.ServiceListOptions{})
	return err != nil || slices.ContainsFunc(services, func(s swarm.Service) bool {
		pins := func(v api.VolumeStatus) bool {
			return manage.PinsServices(v) && slices.Contains(v.Services, s.Spec.Name)
		}
		return slices.Contains(running, s.ID) && slices.ContainsFunc(volumes, pins)
	})
}

// isInService reports whether a node is up and not drained.
func isInService(n swarm.Node) bool {
	return n.Status.State == swarm.NodeStateReady && n.Spec.Availability != swarm.NodeAvailabilityDrain
}

// confirmMove returns an error unless a user at a terminal agrees to move the volumes. pinned names them and their services.
func confirmMove(ctx context.Context, cli *command.CLI, pinned string) error {
	if cli.AtTerminal() {
		yes, err := command.Interruptible(ctx, func() (bool, error) { return cli.Confirm(pinned + " Move the node's volumes first?") })
		if yes || err != nil {
			return err
		}
	}
	return errors.New(pinned + " The node was not drained: add --move-volumes to move the volumes first, " +
		"or --move-volumes=false to stop the services until the node is active again")
}

// awaitDrain shows the progress of draining until no task runs on the node and the displaced services run elsewhere,
// or the user interrupts. It fails if the drain leaves one of these services without a running task.
func awaitDrain(ctx context.Context, cli *command.CLI, node swarm.Node, displaced []string) error {
	show := progress.NewDrain(cli.Out)
	for changes := cli.Cluster().Changes(); ; changes.Wait(ctx) {
		now, _, err := cli.Client.NodeInspectWithRaw(ctx, node.ID)
		var done bool
		if err == nil && now.Spec.Availability != swarm.NodeAvailabilityDrain {
			return fmt.Errorf("node %s is no longer being drained: its availability is %q", node.Description.Hostname, now.Spec.Availability)
		}
		if err == nil && now.Status.State == swarm.NodeStateDown {
			return fmt.Errorf("node %s is down: cannot tell whether its tasks have stopped; they are rescheduled on other nodes", node.Description.Hostname)
		}
		if err == nil {
			done, err = showDrain(ctx, cli, node, displaced, show)
		}
		switch {
		case ctx.Err() != nil:
			fmt.Fprintf(cli.Out, "Operation continuing in background.\nUse `shoal node ps %s` to check progress.\n", visible.Text(node.Description.Hostname))
			return command.ErrInterrupted
		case client.IsErrConnectionFailed(err) && changes.Failed() < command.UnreachableFor:
		case err != nil:
			return err
		case done:
			awaitLoadBalancers(ctx, cli, node)
			return nil
		}
	}
}

// awaitLoadBalancers waits until load balancers have had the time to notice that a drained node fails their checks.
func awaitLoadBalancers(ctx context.Context, cli *command.CLI, node swarm.Node) {
	ctx, cancel := context.WithTimeout(ctx, api.HealthCheckGrace)
	defer cancel()
	if status, err := cli.Cluster().NodeProxyStatus(ctx, node.ID); err != nil || !status.InRotation {
		return
	}
	fmt.Fprintf(cli.Err, "Waiting up to %v for load balancers to notice that %s fails on this node\n", api.HealthCheckGrace, api.HealthPath)
	notify.Until(ctx, time.Second, func() bool {
		status, err := cli.Cluster().NodeProxyStatus(ctx, node.ID)
		return err == nil && !status.InRotation
	})
}

func showDrain(ctx context.Context, cli *command.CLI, node swarm.Node, displaced []string, show *progress.Drain) (done bool, err error) {
	tasks, err := cli.Client.TaskList(ctx, swarm.TaskListOptions{})
	if err != nil {
		return false, err
	}
	services, err := cli.Client.ServiceList(ctx, swarm.ServiceListOptions{})
	if err != nil {
		return false, err
	}
	names := map[string]string{}
	for _, service := range services {
		names[service.ID] = service.Spec.Name
	}
	empty, err := show.Show(node.ID, tasks, names)
	if !empty || err != nil {
		return false, err
	}
	outages := health.Outages(node.ID, displaced, tasks)
	if slices.ContainsFunc(outages, func(o health.Outage) bool { return o.Why == "" }) {
		return false, show.ShowStarting(outages, names)
	}
	return true, outageError(node, outages, names)
}

// outageError returns an error that lists the services that a drain has left without a running task, or nil
// if there are no such services.
func outageError(node swarm.Node, outages []health.Outage, names map[string]string) error {
	if len(outages) == 0 {
		return nil
	}
	code := command.ExitUnplaceable
	var lines []string
	for _, o := range outages {
		if !o.NoNode {
			code = command.ExitFailed
		}
		lines = append(lines, visible.Text(fmt.Sprintf("service %s has no running task: %s", names[o.ServiceID], o.Why)))
	}
	slices.Sort(lines)
	undo := fmt.Sprintf("Node %s is drained. To undo that: shoal node update --availability active %[1]s", visible.Text(node.Description.Hostname))
	return outageFailure{ExitError: command.ExitError{Code: code, Msg: strings.Join(lines, "\n") + "\n" + undo}, services: lines}
}

// outageFailure is the error of a drain that has left services without a running task. services has a line for each.
type outageFailure struct {
	command.ExitError
	services []string
}

func (f outageFailure) Unwrap() error { return f.ExitError }
