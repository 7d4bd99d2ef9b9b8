package stack

import (
	"context"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// removeServices removes some services of a project. The networks, secrets and configs stay for the others.
func removeServices(ctx context.Context, cli *command.CLI, in command.Input, what Removal, volumes *projectVolumes) error {
	services, err := stackServices(ctx, cli, volumes.stack)
	if err != nil {
		return err
	}
	removed := map[string]bool{}
	var objects []api.StackObject
	for _, s := range services {
		if slices.Contains(what.Services, s.Spec.Name) {
			objects = append(objects, api.StackObject{Kind: api.KindService, Name: s.Spec.Name, ID: s.ID})
			removed[s.ID] = true
		}
	}
	deployer := deploy.Deployer{Cluster: cli.Cluster(), OnEvent: func(e events.Event) {
		if writing, ok := e.(events.Writing); ok && !in.Bool("quiet") {
			fmt.Fprintf(cli.Out, "Removing service %s\n", writing.Name)
		}
	}}
	if err := deployer.RemoveServices(ctx, volumes.stack, objects); err != nil {
		return err
	}
	if err := awaitRemoval(ctx, cli, volumes.stack, removed); err != nil || !in.Bool("volumes") {
		return err
	}
	return volumes.remove(ctx, cli, endpoint.RemoveVolumeParams{Purge: in.Bool("purge")}, in.Bool("quiet"))
}

// awaitRemoval waits until the services with the given IDs have no running tasks.
func awaitRemoval(ctx context.Context, cli *command.CLI, stack string, services map[string]bool) error {
	remains := func(t api.TaskWithReason) bool { return services[t.ServiceID] && !api.Terminal(t.Status.State) }
	for {
		tasks, err := cli.Cluster().TasksWithReasons(ctx, observe.StackFilter(stack))
		if err != nil || !slices.ContainsFunc(tasks, remains) {
			return err
		}
		if !notify.Sleep(ctx, command.PollEvery) {
			return command.ErrInterrupted
		}
	}
}

// warnOfEndedMaintenance warns if a service that is about to be removed is in maintenance mode.
func warnOfEndedMaintenance(ctx context.Context, cli *command.CLI, stack string, isRemoved func(service string) bool) {
	routes, _ := cli.Cluster().HTTPRoutes(ctx) // A role may allow the removal without allowing this list.
	if slices.ContainsFunc(routes, func(r api.HTTPRoute) bool { return r.Maintenance != nil && isRemoved(r.Service) }) {
		cli.Warnf(`removing the services ends their maintenance mode, so the next "up" opens the site: `+
			`to close it again, run "shoal http maintenance on %s" afterwards`, stack)
	}
}
