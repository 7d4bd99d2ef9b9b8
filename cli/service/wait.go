package service

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"shoal/cli/command"
	"shoal/cli/progress"
	"shoal/internal/api"
)

// wait shows a service's progress until it has converged or the user interrupts.
func wait(ctx context.Context, cli *command.CLI, id, name string, quiet bool) error {
	return waitWith(ctx, cli, id, name, quiet, Observe)
}

func waitWith(ctx context.Context, cli *command.CLI, id, name string, quiet bool, observe observer) error {
	out := cli.Out
	if quiet {
		out = io.Discard
	}
	display, watch := progress.NewDisplay(out), progress.NewWatch(name)
	poll := time.NewTicker(command.PollEvery)
	defer poll.Stop()
	var (
		nodes    map[string]bool
		nodesAt  time.Time
		answered = time.Now()
		stuck    time.Time // since when tasks have no node, or zero
	)
	for {
		if time.Since(nodesAt) >= command.NodesEvery {
			if down, err := DownNodes(ctx, cli); err == nil {
				nodes, nodesAt = down, time.Now()
			}
		}
		seen, err := observe(ctx, cli, id)
		switch {
		case ctx.Err() != nil:
			return stoppedWaiting(cli, watch, id, quiet)
		case client.IsErrConnectionFailed(err) && time.Since(answered) < command.UnreachableFor:
		case err != nil:
			return err
		default:
			answered = time.Now()
			seen.Down = nodes
			frame, done, result := watch.Observe(seen, answered)
			if err := display.Show(frame); err != nil {
				return fmt.Errorf("show progress: %w", err)
			}
			if done {
				if result == nil {
					WarnOfTasks(ctx, cli, seen.Service)
				}
				return withBeforeOutput(ctx, cli, seen.Service.UpdateStatus, result)
			}
			stuck = progress.Since(stuck, !watch.Converged() && progress.LacksNode(seen), answered)
			if !stuck.IsZero() && answered.Sub(stuck) >= progress.UnplaceableFor {
				return command.ExitError{Code: command.ExitUnplaceable, Msg: fmt.Sprintf("tasks without a node; they start as soon as there is one: see 'shoal service explain %s'", name)}
			}
		}
		select {
		case <-ctx.Done():
			return stoppedWaiting(cli, watch, id, quiet)
		case <-poll.C:
		}
	}
}

// WarnOfTasks says what only the running tasks of a service show: on which ports no task listens, and which
// data is not in its volumes. That is no failure: some programs never listen, or store nothing there.
func WarnOfTasks(ctx context.Context, cli *command.CLI, s swarm.Service) {
	if len(api.ClientPorts(&s.Spec)) == 0 && !api.WritesMounts(&s.Spec) {
		return
	}
	var e api.Explanation
	if cli.Ask(ctx, http.MethodGet, "/shoal/explain/"+s.ID, nil, &e) != nil {
		return // the service is as it should be, and the client may lack the right to ask
	}
	for _, note := range e.Notes {
		if strings.HasPrefix(note, api.NotListening) || strings.HasPrefix(note, api.ImageVolumePrefix) {
			cli.Warn([]string{fmt.Sprintf("service %s: %s", s.Spec.Name, note)})
		}
	}
}

// stoppedWaiting returns no error: the service continues to converge in the background.
func stoppedWaiting(cli *command.CLI, watch *progress.Watch, id string, quiet bool) error {
	if !watch.Converged() && !quiet {
		fmt.Fprintf(cli.Out, "Operation continuing in background.\nUse `shoal service ps %s` to check progress.\n", id)
	}
	return nil
}

// observer returns the state of a service.
type observer func(ctx context.Context, cli *command.CLI, id string) (progress.Observation, error)

// Observe returns the present state of a service and its tasks.
func Observe(ctx context.Context, cli *command.CLI, id string) (progress.Observation, error) {
	service, _, err := cli.Client.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
	if err != nil {
		return progress.Observation{}, err
	}
	tasks, err := cli.Client.TaskList(ctx, swarm.TaskListOptions{
		Filters: filters.NewArgs(filters.Arg("service", service.ID), filters.Arg("_up-to-date", "true")),
	})
	return progress.Observation{Service: service, Tasks: tasks}, err
}

// DownNodes returns the IDs of nodes that are down.
func DownNodes(ctx context.Context, cli *command.CLI) (map[string]bool, error) {
	nodes, err := cli.Client.NodeList(ctx, swarm.NodeListOptions{})
	down := map[string]bool{}
	for _, n := range nodes {
		if n.Status.State == swarm.NodeStateDown {
			down[n.ID] = true
		}
	}
	return down, err
}
