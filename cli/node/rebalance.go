package node

import (
	"context"
	"fmt"

	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// RebalanceCommand returns the "shoal rebalance" command.
func RebalanceCommand() command.Spec {
	return command.Spec{
		Name: "rebalance", Args: "[SERVICE...]", Usage: "Rebalance tasks onto nodes with spare capacity, starting each new task " +
			"before the old task stops",
		Arity: command.AnyNumber, Run: runRebalance,
		Flags: flags.Set{
			flags.Bool("detach", "d", "Exit immediately instead of waiting for the tasks to move"),
			flags.Bool("dry-run", "", "Only show which tasks would move"),
			flags.Text("format", "", format.Usage),
			command.NoTruncFlag(),
		},
		Examples: rebalanceExamples,
	}
}

func runRebalance(ctx context.Context, cli *command.CLI, in command.Input) error {
	plan, err := cli.Cluster().Rebalance(ctx, endpoint.RebalanceParams{Services: in.Args, DryRun: in.Bool("dry-run")})
	if err != nil {
		return err
	}
	for _, note := range plan.Notes {
		fmt.Fprintln(cli.Err, visible.Text(note))
	}
	if len(plan.Moves) == 0 && !in.Changed("format") {
		fmt.Fprintln(cli.Out, "Nothing to move: the tasks are already spread as the scheduler would place them now.")
		return nil
	}
	if err := cli.PrintTable(moveTable(plan.Moves), in.Text("format")); err != nil || in.Bool("dry-run") || in.Bool("detach") {
		return err
	}
	return waitMoved(ctx, cli, plan.Moves)
}

func moveTable(moves []api.Move) format.Table {
	t := format.Table{
		Headers:  map[string]string{"ID": "ID", "Name": "NAME", "From": "FROM", "To": "TO"},
		Default:  "{{.ID}}\t{{.Name}}\t{{.From}}\t{{.To}}",
		Optional: []string{"ID"},
	}
	for _, m := range moves {
		t.Rows = append(t.Rows, format.Row{"ID": m.Task, "Name": m.Name, "From": m.From, "To": m.To})
	}
	return t
}

// waitMoved waits until all tasks have moved or the user interrupts.
func waitMoved(ctx context.Context, cli *command.CLI, moves []api.Move) error {
	ours := map[string]bool{}
	for _, m := range moves {
		ours[m.Task] = true
	}
	left := -1
	for changes := cli.Cluster().Changes(); ; changes.Wait(ctx) {
		now, err := cli.Cluster().RebalanceStatus(ctx)
		switch {
		case ctx.Err() != nil:
			fmt.Fprintln(cli.Out, "The tasks continue to move in the background.")
			return command.ErrInterrupted
		case client.IsErrConnectionFailed(err) && changes.Failed() < command.UnreachableFor:
		case err != nil:
			return err
		default:
			n := 0
			for _, m := range now.Moves {
				if ours[m.Task] {
					n++
				}
			}
			if n != left {
				left = n
				fmt.Fprintf(cli.Out, "%d of %d moved\n", len(ours)-left, len(ours))
			}
			if left == 0 {
				return nil
			}
		}
	}
}
