// Package service implements the CLI commands for services and their tasks.
package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stringid"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// Commands returns the subcommands of "shoal service".
func Commands() []command.Spec {
	return append(append(startStopCommands(), runCommands()...), []command.Spec{
		{
			Name:     "create",
			Args:     "IMAGE [COMMAND] [ARG...]",
			Usage:    "Create a new service",
			Flags:    spec.CreateFlags(),
			Arity:    command.AtLeastOne,
			Verbatim: true,
			Run:      command.Connected(runCreate),
			Examples: createExamples,
		},
		{
			Name: "inspect", Args: "SERVICE [SERVICE...]", Usage: "Display detailed information on one or more services",
			Flags: command.InspectFlags(), Arity: command.AtLeastOne, Run: command.Connected(runInspect),
			Examples: inspectExamples,
		},
		ExplainCommand(),
		historyCommand(),
		{
			Name: "logs", Args: "SERVICE|TASK", Usage: "Fetch the logs of a service or task", Flags: logsFlags(), Arity: command.One, Run: runLogs,
			Examples: serviceLogsExamples,
		},
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List services", Flags: command.ListFlags(), Arity: command.None, Run: command.Connected(runList),
			Examples: listExamples,
		},
		{
			Name:     "ps",
			Args:     "SERVICE [SERVICE...]",
			Usage:    "List the tasks of one or more services",
			Flags:    TaskFlags(),
			Arity:    command.AtLeastOne,
			Run:      command.Connected(runTasks),
			Examples: tasksExamples,
		},
		{
			Name:     "rm",
			Aliases:  []string{"remove"},
			Args:     "SERVICE [SERVICE...]",
			Usage:    "Remove one or more services",
			Arity:    command.AtLeastOne,
			Run:      command.Connected(runRemove),
			Examples: removeExamples,
		},
		{
			Name: "rollback", Args: "SERVICE", Usage: "Revert changes to a service's configuration",
			Flags: append(waitFlags(), command.ResultFormatFlag(),
				flags.Text("to", "", "Roll back to this revision (number or name) instead of the previous revision")),
			Arity: command.One, Run: runRollback,
			Examples: rollbackExamples,
		},
		{
			Name: "scale", Args: "SERVICE=REPLICAS [SERVICE=REPLICAS...]", Usage: "Scale one or multiple replicated services",
			Flags: flags.Set{waitFlags().Lookup("detach"), command.YesFlag()}, Arity: command.AtLeastOne, Run: runScale,
			Examples: scaleExamples,
		},
		{
			Name: "update", Args: "SERVICE", Usage: "Update a service", Arity: command.One, Run: runUpdate,
			Flags:    append(spec.UpdateFlags(), command.YesFlag()),
			Examples: updateExamples,
		},
	}...)
}

func waitFlags() flags.Set {
	return flags.Set{
		flags.Bool("detach", "d", "Exit immediately instead of waiting for the service to converge"),
		flags.Bool("quiet", "q", "Suppress progress output"),
	}
}

func runList(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	// Counting tasks is extra work for the server, and --quiet does not need the counts.
	services, err := api.ServiceList(ctx, swarm.ServiceListOptions{Filters: in.Filters(), Status: !in.Bool("quiet") || in.Changed("format")})
	if err != nil {
		return err
	}
	slices.SortStableFunc(services, func(a, b swarm.Service) int { return format.Naturally(a.Spec.Name, b.Spec.Name) })
	return PrintList(ctx, cli, in, services)
}

// Table returns the table that lists the given services.
func Table(services []api.ServiceWithReason) format.Table {
	t := format.Table{
		Headers:  map[string]string{"ID": "ID", "Name": "NAME", "Mode": "MODE", "Replicas": "REPLICAS", "Image": "IMAGE", "Ports": "PORTS"},
		Default:  "{{.ID}}\t{{.Name}}\t{{.Mode}}\t{{.Replicas}}\t{{.Image}}\t{{.Ports}}",
		Optional: []string{"ID", "Mode"},
	}
	for _, service := range services {
		image := ""
		if c := service.Spec.TaskTemplate.ContainerSpec; c != nil {
			image = withoutDigest(c.Image)
		}
		status, counted := cmp.Or(service.ServiceStatus, &swarm.ServiceStatus{}), service.ServiceStatus != nil
		t.Rows = append(t.Rows, format.Row{
			"ID": stringid.TruncateID(service.ID), "Name": service.Spec.Name, "Mode": modeName(service.Spec.Mode),
			"Replicas": replicas(service), "Image": image, "Ports": ingressPorts(service.Endpoint.Ports, api.HostIPsOf(service.Spec.Labels)),
			"Raw": format.Raw{
				"RunningTasks": format.If(counted, status.RunningTasks), "DesiredTasks": format.If(counted, status.DesiredTasks),
				"CompletedTasks": format.If(counted, status.CompletedTasks),
			},
		})
	}
	return t
}

func modeName(m swarm.ServiceMode) string {
	switch {
	case m.Global != nil:
		return "global"
	case m.ReplicatedJob != nil:
		return "replicated job"
	case m.GlobalJob != nil:
		return "global job"
	case m.Replicated != nil:
		return "replicated"
	}
	return ""
}

func replicas(service api.ServiceWithReason) string {
	var st swarm.ServiceStatus
	if service.ServiceStatus != nil {
		st = *service.ServiceStatus
	}
	stop := manage.IsStopped(service.Spec)
	if r := service.Spec.Mode.Replicated; stop && r != nil && r.Replicas != nil {
		st.DesiredTasks = *r.Replicas
	}
	text := fmt.Sprintf("%d/%d", st.RunningTasks, st.DesiredTasks)
	if stop {
		text += " (stopped)"
	} else if s := (&api.Service{Spec: service.Spec}); st.DesiredTasks == 0 && s.Wake() != nil {
		text += " (asleep)"
	}
	switch mode := service.Spec.Mode; {
	case health.RunNote(service.Service) != "":
		text += " (" + briefRuns(service) + ")"
	case mode.ReplicatedJob != nil && mode.ReplicatedJob.TotalCompletions != nil:
		text += fmt.Sprintf(" (%d/%d completed)", st.CompletedTasks, *mode.ReplicatedJob.TotalCompletions)
	case mode.GlobalJob != nil:
		text += fmt.Sprintf(" (%d/%d completed)", st.CompletedTasks, st.DesiredTasks+st.CompletedTasks)
	}
	if p := service.Spec.TaskTemplate.Placement; p != nil && p.MaxReplicas > 0 && service.Spec.Mode.Global == nil && service.Spec.Mode.GlobalJob == nil {
		text += fmt.Sprintf(" (max %d per node)", p.MaxReplicas)
	}
	return text
}

// briefRuns describes the runs of a scheduled job for a table column. The result says when the next run is due, unless
// the last run has failed, is waiting or is being retried.
func briefRuns(job api.ServiceWithReason) string {
	switch run := job.RunStatus(); {
	case run.Result == api.RunFailed:
		return "last run failed"
	case run.State == api.RunWaiting:
		return "waiting"
	case run.State == api.RunRetrying:
		return "retrying"
	case !run.Next.IsZero():
		return "due " + run.Next.Format("Jan 2 15:04") + " " + run.Zone
	case job.Reason != nil && job.Reason.Code == api.ReasonNoSchedule:
		return "no schedule"
	}
	return format.Shorten(job.UpdateStatus.Message, 20)
}

func runRemove(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	var failed []error
	for _, name := range in.Args {
		if err := api.ServiceRemove(ctx, name); err != nil {
			failed = append(failed, err)
			continue
		}
		fmt.Fprintln(cli.Out, name)
	}
	return errors.Join(failed...)
}

func runScale(ctx context.Context, cli *command.CLI, in command.Input) error {
	type order struct {
		name string
		n    uint64
	}
	var orders []order
	var failed []error
	for _, arg := range in.Args {
		name, number, ok := strings.Cut(arg, "=")
		if !ok {
			return command.ExitError{
				Code: 1,
				Msg: fmt.Sprintf(
					"invalid scale specifier '%s'.\nSee 'shoal service scale --help'.\n\nUsage:  shoal service scale SERVICE=REPLICAS [SERVICE=REPLICAS...]\n\nScale one or multiple replicated services",
					arg,
				),
			}
		}
		n, err := manage.ParseReplicas(number)
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", name, err))
			continue
		}
		orders = append(orders, order{name, n})
	}

	m, err := cli.Manage()
	if err != nil {
		return err
	}
	m.Confirm = cli.Confirmer(in)
	for _, o := range orders {
		if err := cli.AskOrWarn(ctx, in, m.ScaleQuestions(ctx, o.name, o.n)); err != nil {
			return err
		}
	}
	type scaled struct {
		made manage.Change
		name string
	}
	var done []scaled
	for _, o := range orders {
		made, err := m.Scale(ctx, o.name, o.n)
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", o.name, err))
			continue
		}
		fmt.Fprintf(cli.Out, "%s scaled to %d\n", o.name, o.n)
		done = append(done, scaled{made, o.name})
	}
	if !in.Bool("detach") {
		for _, service := range done {
			if err := wait(ctx, cli, service.made, service.name, false); err != nil {
				failed = append(failed, fmt.Errorf("%s: %w", service.name, err))
			}
		}
	}
	return errors.Join(failed...)
}

// rollbackResult is what --format prints for the rollback of a service.
type rollbackResult struct{ Service, Result, Error string }

func runRollback(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.WithResult(in, func() error { return rollBack(ctx, cli, in) }, func(err error) any {
		switch {
		case errors.Is(err, command.ErrInterrupted), err == nil && in.Bool("detach"):
			return rollbackResult{Service: in.Args[0], Result: "converging"}
		case err != nil:
			return rollbackResult{Service: in.Args[0], Result: "failed", Error: cli.Explain(err)}
		}
		return rollbackResult{Service: in.Args[0], Result: "succeeded"}
	})
}

func rollBack(ctx context.Context, cli *command.CLI, in command.Input) error {
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	name := in.Args[0]
	var made manage.Change
	if in.Changed("to") {
		made, err = m.RollBackTo(ctx, name, in.Text("to"))
	} else {
		made, err = m.RollBack(ctx, name)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, name)
	if in.Bool("detach") {
		return nil
	}
	return wait(ctx, cli, made, name, in.Bool("quiet"))
}

// runInspect prints services with defaults filled in.
func runInspect(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	return cli.Inspect(in, func(name string) (format.Object, error) {
		service, raw, err := api.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{InsertDefaults: true})
		if errdefs.IsNotFound(err) {
			err = suggest.UnknownService(name, command.ExitError{Code: 1, Msg: "Error: no such service: " + name})
		}
		return format.Object{Value: service, Raw: raw}, err
	}, func(object any) error {
		service := object.(swarm.Service)
		scaling, err := autoscaling(ctx, cli, service)
		if err != nil {
			return err
		}
		return printService(cli.Out, service, networkNames(ctx, cli, service), scaling)
	})
}
