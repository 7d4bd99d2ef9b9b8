package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stringid"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// ExplainCommand returns the "shoal explain" command, which is also available as "shoal service explain".
func ExplainCommand() command.Spec {
	return command.Spec{
		Name: "explain", Args: "SERVICE|TASK", Usage: "Explain why a service or task is not running, node by node, or whether " +
			"one service is allowed to connect to another",
		Flags: flags.Set{
			flags.Text("format", "f", format.InspectUsage),
			flags.Text("from", "", "Source service of the connection to check; use with --to instead of an argument"),
			flags.Text("to", "", "Destination service of the connection to check; use with --from"),
		},
		Targets: command.FirstArgument, Arity: command.Arity{Min: 0, Max: 1}, Run: runExplain,
		Examples: explainExamples,
	}
}

func runExplain(ctx context.Context, cli *command.CLI, in command.Input) error {
	from, to := in.Text("from"), in.Text("to")
	switch {
	case from == "" && to == "" && len(in.Args) == 1:
	case from != "" && to != "" && len(in.Args) == 0:
		in.Args = []string{to}
	default:
		return errors.New("specify either one service or task, or two services with --from and --to")
	}
	e, err := cli.Cluster().Explain(ctx, in.Args[0], endpoint.ExplainParams{From: from})
	if err != nil {
		return err
	}
	if in.Changed("format") {
		return format.Inspect(cli.Out, in.Args, in.Text("format"), func(string) (format.Object, error) {
			return format.Object{Value: e}, nil
		})
	}
	return explanation(e).Flush(cli.Out)
}

func explanation(e api.Explanation) *format.Page {
	var p format.Page
	if e.Connection != nil {
		writeConnection(&p, *e.Connection)
		for _, note := range e.Notes {
			p.Line("%s", note)
		}
		return &p
	}
	switch { // If the service has all the tasks that it should have, start the output by saying so.
	case len(e.Tasks) == 0 && e.Running == 0:
		p.Line("%s: no tasks are supposed to be running at the moment", e.Name)
	case len(e.Tasks) == 0 && e.Outdated > 0:
		p.Line("%s: all tasks are running (%d), but not all use the service's current revision (outdated: %d)", e.Name, e.Running, e.Outdated)
	case len(e.Tasks) == 0:
		p.Line("%s: all tasks are running (%d)", e.Name, e.Running)
	}
	for _, note := range e.Notes {
		p.Line("%s", note)
	}
	if a := e.Autoscaling; a != nil {
		p.Line("autoscaling within %d-%d: %s", a.Min, a.Max, autoscaleState(*a))
		for _, line := range a.Sees {
			p.Line("  %s", line)
		}
		if a.Last != nil {
			p.Line("  last autoscaling step: %s", autoscaleStep(*a))
		}
	}
	for _, t := range e.Tasks {
		on := ""
		if t.Node != "" {
			on = " on " + t.Node
		}
		why := ""
		if t.Why != "" {
			why = ": " + t.Why
		}
		p.Line("%s (%s) %s%s%s", t.Name, stringid.TruncateID(t.ID), t.State, on, why)
	}
	if len(e.Nodes) == 0 {
		return &p
	}
	p.Line("")
	p.Line("Could each node accept one more task?")
	for _, n := range e.Nodes {
		verdict := "yes"
		if n.Why != "" {
			verdict = "no: " + n.Why
		}
		has := ""
		if n.Tasks > 0 {
			has = fmt.Sprintf(" (tasks: %d)", n.Tasks)
		}
		p.Line("  %s%s  %s", n.Hostname, has, verdict)
	}
	return &p
}

// writeConnection prints whether one service is allowed to connect to another, for each network that the two
// services share.
func writeConnection(p *format.Page, c api.Connection) {
	allowed := slices.ContainsFunc(c.Networks, func(n api.ConnectionOn) bool { return n.Allowed })
	switch {
	case allowed:
		p.Line("%s may connect to %s", c.From, c.To)
	case len(c.Networks) == 0:
		p.Line("%s cannot connect to %s: they have no network in common", c.From, c.To)
	default:
		p.Line("%s may not connect to %s", c.From, c.To)
	}
	for _, n := range c.Networks {
		verdict := "no"
		if n.Allowed {
			verdict = "yes"
		}
		if len(n.Ports) > 0 {
			verdict = "only " + strings.Join(n.Ports, ", ")
		}
		p.Line("  on network %s: %s: %s", n.Network, verdict, n.Why)
	}
	if len(c.Published) > 0 {
		p.Line("Published ports of %s are open to every client: %s", c.To, strings.Join(c.Published, ", "))
	}
}

// autoscaling returns the autoscaler status of a service, or nil if the service is not autoscaled.
func autoscaling(ctx context.Context, cli *command.CLI, service swarm.Service) (*api.Autoscaling, error) {
	if service.Spec.Labels[api.AutoscaleLabel] == "" {
		return nil, nil
	}
	e, err := cli.Cluster().Explain(ctx, service.ID, endpoint.ExplainParams{})
	return e.Autoscaling, err
}

// autoscaleState describes how many replicas the autoscaler wants, and why.
func autoscaleState(a api.Autoscaling) string {
	if a.Wants == a.Replicas {
		return fmt.Sprintf("keeps %d %s: %s", a.Replicas, format.Plural(a.Replicas, "replica"), a.Why)
	}
	return fmt.Sprintf("wants %d %s instead of %d: %s", a.Wants, format.Plural(a.Wants, "replica"), a.Replicas, a.Why)
}

// autoscaleStep describes the autoscaler's last scaling step. If the current replica count differs from the
// count that the step set, a user has scaled the service since then.
func autoscaleStep(a api.Autoscaling) string {
	s := a.Last
	text := fmt.Sprintf("from %d to %d, %s ago: %s", s.From, s.To, units.HumanDuration(time.Since(s.At)), s.Why)
	if a.Replicas != s.To {
		text += fmt.Sprintf("; a user has since changed the replica count to %d", a.Replicas)
	}
	return text
}
