package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"shoal/cli/command"
	"shoal/cli/progress"
	"shoal/cli/volume"
	"shoal/internal/api"
	"shoal/internal/visible"
)

// beforeDrain says which data a drain leaves behind, and moves the node's volumes if the user wants that.
// Afterwards their services would be stopped for as long as that takes. It returns the IDs of the services that
// the drain takes a task from.
func beforeDrain(ctx context.Context, cli *command.CLI, in command.Input) (displaced []string, err error) {
	if in.Text("availability") != string(swarm.NodeAvailabilityDrain) {
		if in.Bool("move-volumes") {
			return nil, errors.New("--move-volumes is for a node that is drained: add --availability drain")
		}
		return nil, nil
	}
	node, _, err := cli.Client.NodeInspectWithRaw(ctx, in.Args[0])
	if err != nil {
		return nil, err
	}
	// A caller may have the right to drain, but not to see tasks. With --wait, awaitDrain reports that.
	tasks, _ := cli.Client.TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("node", node.ID))})
	warnOfData(ctx, cli, tasks)
	offerMove := in.Bool("wait") && !in.Changed("move-volumes")
	return progress.RunningReplicas(tasks), volume.BeforeDrain(ctx, cli, node.ID, node.Description.Hostname, in.Bool("move-volumes"), offerMove)
}

// warnOfData says which data of a node's tasks their replacements on other nodes will not have.
func warnOfData(ctx context.Context, cli *command.CLI, tasks []swarm.Task) {
	asked := map[string]bool{}
	for _, t := range tasks {
		if asked[t.ServiceID] || !api.WritesMounts(&swarm.ServiceSpec{TaskTemplate: t.Spec}) || !api.Before(t.DesiredState, swarm.TaskStateShutdown) {
			continue
		}
		asked[t.ServiceID] = true
		var e api.Explanation
		if cli.Ask(ctx, http.MethodGet, "/shoal/explain/"+t.ServiceID, nil, &e) != nil {
			continue // the service may have been removed since
		}
		for _, note := range e.Notes {
			if strings.HasPrefix(note, api.LeftBehindPrefix) || strings.HasPrefix(note, api.ImageVolumePrefix) {
				cli.Warn([]string{fmt.Sprintf("Warning: service %s: %s", e.Name, note)})
			}
		}
	}
}

// awaitDrain shows the progress of draining until no task runs on the node and the displaced services run elsewhere,
// or the user interrupts. It fails if the drain leaves one of these services without a running task.
func awaitDrain(ctx context.Context, cli *command.CLI, node swarm.Node, displaced []string) error {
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
			done, err = showDrain(ctx, cli, node, displaced, show)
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
	outages := progress.Outages(node.ID, displaced, tasks)
	if slices.ContainsFunc(outages, func(o progress.Outage) bool { return o.Why == "" }) {
		return false, show.ShowStarting(outages, names)
	}
	return true, outageError(node, outages, names)
}

// outageError returns the error of a drain that has left services without a running task; nil if there are none.
func outageError(node swarm.Node, outages []progress.Outage, names map[string]string) error {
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
	lines = append(lines, fmt.Sprintf("Node %s is drained. To undo that: shoal node update --availability active %[1]s", visible.Text(node.Description.Hostname)))
	return command.ExitError{Code: code, Msg: strings.Join(lines, "\n")}
}
