// Package maintenance has the commands that upgrade and reboot the nodes of a swarm, and that show the progress.
package maintenance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// runFlags returns the flags that upgrades and reboots have in common.
func runFlags() flags.Set {
	return flags.Set{
		flags.Bool("detach", "d", "Exit when the operation has started; the managers continue it in the background"),
		flags.Bool("dry-run", "", "Only show what would be done"),
		flags.List("skip", "", "Skip this node"),
		flags.Duration("timeout", "Timeout for each phase on a node, such as draining or restarting").WithDefault("15m"),
		flags.Bool("yes", "y", "Do not ask for confirmation"),
	}
}

// dryRunOptions returns the options of a command's first request, which only asks for the plan.
func dryRunOptions(in command.Input) api.MaintenanceOptions {
	return api.MaintenanceOptions{Skip: in.List("skip"), Timeout: flags.Get[time.Duration](in.Set, "timeout"), DryRun: true}
}

// approve shows a plan, and reports whether the command should carry it out.
func approve(cli *command.CLI, in command.Input, title string, plan api.MaintenancePlan) (bool, error) {
	for _, n := range plan.Skipped {
		fmt.Fprintf(cli.Out, "Skipping %s: %s\n", n.Node, n.Reason)
	}
	if len(plan.Nodes) == 0 {
		fmt.Fprintln(cli.Out, "Nothing to do.")
		return false, nil
	}
	fmt.Fprintf(cli.Out, "%s, in this order:\n", title)
	for _, n := range plan.Nodes {
		fmt.Fprintf(cli.Out, "  %s (%s, %s)\n", n.Node, n.Role, n.Version)
		for _, i := range n.Interruptions {
			effect := "will be interrupted"
			if i.Remaining > 0 {
				effect = fmt.Sprintf("will keep only %d of its tasks", i.Remaining)
			}
			fmt.Fprintf(cli.Out, "    service %s %s: %s\n", i.Service, effect, i.Reason)
		}
	}
	for _, warning := range plan.Warnings {
		command.PrintWarning(cli.Err, "Warning: "+warning)
	}
	if in.Bool("dry-run") || in.Bool("yes") {
		return !in.Bool("dry-run"), nil
	}
	yes, err := cli.Confirm("Continue?")
	if err == nil && !yes {
		err = errors.New("not confirmed, so nothing was changed; in a script, add --yes")
	}
	return yes, err
}

// afterStart follows the run that a command has started.
func afterStart(ctx context.Context, cli *command.CLI, in command.Input, plan api.MaintenancePlan) error {
	if plan.RunID == "" {
		fmt.Fprintln(cli.Out, "Nothing to do.")
		return nil
	}
	fmt.Fprintln(cli.Out, `Started. The managers continue without this command; "shoal swarm maintenance" shows the progress.`)
	if in.Bool("detach") {
		return nil
	}
	return followChanges(ctx, cli, plan.RunID)
}
