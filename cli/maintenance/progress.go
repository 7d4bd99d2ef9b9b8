package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	pollInterval = 500 * time.Millisecond
	// requestTimeout ends a request to a host that went down without closing the connection.
	requestTimeout = 15 * time.Second
	// managerTimeout is the least time for which the manager may be away. It may be the node that reboots.
	managerTimeout = 15 * time.Minute
	// reportDelay hides the waits that are part of every restart.
	reportDelay = 10 * time.Second

	continuesNote = `the managers continue without this command; follow them with "shoal swarm maintenance --wait"`
)

// StatusCommand returns "shoal swarm maintenance".
func StatusCommand() command.Spec {
	return command.Spec{
		Name: "maintenance", Usage: "Show or cancel the latest upgrade or reboot of nodes", Arity: command.None, Run: runStatus,
		Flags: flags.Set{
			flags.Bool("cancel", "", "Cancel the operation, or dismiss its failure; nodes that are already restarting finish first"),
			flags.Text("format", "", format.Usage),
			command.NoTruncFlag(),
			flags.Bool("wait", "", "Follow the progress, and exit with code 1 unless the operation completes"),
		},
		Examples: []command.Example{
			{Purpose: "Show the state of each node", Command: "shoal swarm maintenance"},
			{Purpose: "Stop an upgrade or a reboot", Command: "shoal swarm maintenance --cancel"},
		},
	}
}

func runStatus(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Bool("wait") && in.Changed("format") {
		return errors.New("--wait cannot be combined with --format")
	}
	if in.Bool("cancel") {
		if err := cli.Cluster().CancelMaintenance(ctx); err != nil {
			return err
		}
	}
	status, err := cli.Cluster().Maintenance(ctx)
	if err != nil {
		return err
	}
	if in.Bool("wait") && status.Run != nil {
		return followChanges(ctx, cli, status.Run.ID)
	}
	if !in.Changed("format") {
		printSummary(cli, status)
	}
	if status.Run == nil {
		return nil
	}
	table := format.Table{
		Headers: map[string]string{"ID": "ID", "Node": "NODE", "Phase": "PHASE", "Message": "MESSAGE"},
		Default: "{{.Node}}\t{{.Phase}}\t{{.Message}}",
	}
	for _, s := range status.Run.Steps {
		table.Rows = append(table.Rows, format.Row{"ID": s.NodeID, "Node": s.Node, "Phase": string(s.Phase), "Message": s.Message})
	}
	return cli.PrintTable(table, in.Text("format"))
}

func printSummary(cli *command.CLI, status api.MaintenanceStatus) {
	run, window := status.Run, cmp.Or(status.Window, "none")
	if status.Window != "" && run.NeedsAttention() {
		window += " (suspended until you dismiss the failure with --cancel)"
	}
	fmt.Fprintf(cli.Out, "Maintenance window: %s\n", window)
	fmt.Fprintf(cli.Out, "Cluster version: %s\n", status.ClusterVersion)
	fmt.Fprintf(cli.Out, "Oldest version that a manager can run: %s\n", max(status.DataVersion, api.OldestVersion))
	if run == nil {
		fmt.Fprintln(cli.Out, "No upgrade or reboot has run.")
		return
	}
	state := string(run.State)
	if run.IsRunning() && run.Canceled {
		state = "stopping"
	}
	if run.Message != "" {
		state += ": " + run.Message
	}
	fmt.Fprintf(cli.Out, "Latest run: %s, started %s\nState: %s\n\n", titleOf(run), run.StartedAt.Format(time.RFC3339), state)
}

func titleOf(run *api.Maintenance) string {
	switch {
	case run.Version != "":
		return "upgrade to " + run.Version
	case run.Unattended:
		return "unattended reboot"
	}
	return string(run.Kind)
}

// Follow prints the progress of a run until it ends. It calls getStatus periodically, for a caller that also looks at hosts.
func Follow(ctx context.Context, cli *command.CLI, runID string, getStatus func(context.Context) (api.MaintenanceStatus, error)) error {
	return followWith(ctx, cli, runID, getStatus, func() { notify.Sleep(ctx, pollInterval) })
}

// followChanges is like Follow, but reads the status only when the cluster's state has changed.
func followChanges(ctx context.Context, cli *command.CLI, runID string) error {
	changes := cli.Cluster().Changes()
	getStatus := func(ctx context.Context) (api.MaintenanceStatus, error) {
		status, err := cli.Cluster().Maintenance(ctx)
		if err != nil {
			changes.Failed()
		}
		return status, err
	}
	return followWith(ctx, cli, runID, getStatus, func() { changes.WaitUntil(ctx, time.Now().Add(reportDelay)) })
}

// followWith outlasts the restart of the manager that getStatus asks.
func followWith(ctx context.Context, cli *command.CLI, runID string, getStatus func(context.Context) (api.MaintenanceStatus, error), wait func()) error {
	shown := map[string]api.MaintenanceStep{}
	answered, timeout, hasWarned := time.Now(), managerTimeout, false
	for ; ctx.Err() == nil; wait() {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		status, err := getStatus(limited)
		cancel()
		switch run := status.Run; {
		case errdefs.IsPermissionDenied(err), errdefs.IsUnauthorized(err), err != nil && time.Since(answered) > timeout:
			return fmt.Errorf("%w; %s", err, continuesNote)
		case err != nil:
			if !hasWarned && time.Since(answered) > reportDelay {
				hasWarned = true
				fmt.Fprintf(cli.Out, "Waiting for the manager: %s\n", cli.Explain(err))
			}
		case run == nil || run.ID != runID:
			return errors.New(`another run has started meanwhile; "shoal audit" shows the result of this one`)
		default:
			answered, timeout, hasWarned = time.Now(), max(timeout, run.Timeout), false
			printChanges(cli, run, shown)
			if !run.IsRunning() {
				return printOutcome(cli, run)
			}
		}
	}
	return errors.New("interrupted: " + continuesNote)
}

// printChanges prints what differs from the steps that were shown, and updates them.
func printChanges(cli *command.CLI, run *api.Maintenance, shown map[string]api.MaintenanceStep) {
	for _, step := range run.Steps {
		last := shown[step.NodeID]
		step.Since = last.Since // This machine's clock may differ from the leader's.
		if step.Phase != last.Phase {
			step.Since = time.Now()
		}
		if step.IsActive() && time.Since(step.Since) < reportDelay {
			step.Message = ""
		}
		shown[step.NodeID] = step
		switch {
		case step.Message != "" && step.Message != last.Message:
			fmt.Fprintf(cli.Out, "%s: %s: %s\n", step.Node, step.Phase, step.Message)
		case step.Phase != last.Phase && step.Phase != api.StepPending && step.Phase != api.StepWaiting:
			fmt.Fprintf(cli.Out, "%s: %s\n", step.Node, step.Phase)
		}
	}
}

func printOutcome(cli *command.CLI, run *api.Maintenance) error {
	switch run.State {
	case api.MaintenanceCompleted:
		fmt.Fprintf(cli.Out, "The %s is complete.\n", titleOf(run))
		if run.Kind == api.MaintenanceReboot {
			fmt.Fprintln(cli.Out, `Tasks that have moved stay where they are; "shoal rebalance" spreads them again.`)
		}
		return nil
	case api.MaintenanceCanceled:
		return fmt.Errorf("the %s was canceled", titleOf(run))
	}
	return fmt.Errorf("the %s has failed: %s", titleOf(run), cmp.Or(run.Message, "an administrator can see the reason"))
}
