package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"shoal/cli/command"
	"shoal/cli/progress"
	"shoal/cli/volume"
	"shoal/internal/visible"
)

// beforeDrain moves the volumes of a node that is to be drained, if the user wants that. Afterwards their
// services would be stopped for as long as that takes.
func beforeDrain(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Text("availability") != string(swarm.NodeAvailabilityDrain) {
		if in.Bool("move-volumes") {
			return errors.New("--move-volumes is for a node that is drained: add --availability drain")
		}
		return nil
	}
	node, _, err := cli.Client.NodeInspectWithRaw(ctx, in.Args[0])
	if err != nil {
		return err
	}
	return volume.BeforeDrain(ctx, cli, node.ID, node.Description.Hostname, in.Bool("move-volumes"), in.Bool("wait") && !in.Changed("move-volumes"))
}

// awaitDrain shows the progress of draining until no task runs on the node or the user interrupts.
func awaitDrain(ctx context.Context, cli *command.CLI, node swarm.Node) error {
	show := progress.NewDrain(cli.Out)
	poll := time.NewTicker(command.PollEvery)
	defer poll.Stop()
	answered := time.Now()
	for {
		now, _, err := cli.Client.NodeInspectWithRaw(ctx, node.ID)
		var done bool
		if err == nil && now.Spec.Availability != swarm.NodeAvailabilityDrain {
			return fmt.Errorf("node %s is not to be drained any more: its availability is %q", node.Description.Hostname, now.Spec.Availability)
		}
		if err == nil && now.Status.State == swarm.NodeStateDown {
			return fmt.Errorf("node %s is down: whether its tasks have ended cannot be known; they run on other nodes", node.Description.Hostname)
		}
		if err == nil {
			done, err = showDrain(ctx, cli, node.ID, show)
		}
		switch {
		case ctx.Err() != nil:
			fmt.Fprintf(cli.Out, "Operation continuing in background.\nUse `shoal node ps %s` to check progress.\n", visible.Text(node.Description.Hostname))
			return nil
		case client.IsErrConnectionFailed(err) && time.Since(answered) < command.UnreachableFor:
		case err != nil || done:
			return err
		default:
			answered = time.Now()
		}
		select {
		case <-ctx.Done():
		case <-poll.C:
		}
	}
}

func showDrain(ctx context.Context, cli *command.CLI, nodeID string, show *progress.Drain) (done bool, err error) {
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
	return show.Show(nodeID, tasks, names)
}
