// Package volume has the commands for cluster-managed volumes, each of which has a home node (primary).
package volume

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

// Commands returns the subcommands of "shoal volume".
func Commands() []command.Spec {
	return append([]command.Spec{
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List the volumes of services", Arity: command.None, Run: runList,
			Flags: flags.Set{
				flags.Filters(`Provide filter values ("name", "node", "service" or "stack")`),
				flags.Text("format", "", format.Usage),
				command.NoTruncFlag(),
				flags.Bool("quiet", "q", "Only display names"),
				flags.Bool("trash", "", "List the deleted volume data in the trash instead of the volumes"),
				flags.Bool("all", "a", "With --trash, also list the data that was set aside when a restore or a failover replaced it"),
			},
			Examples: listExamples,
		},
		{
			Name:     "inspect",
			Args:     "VOLUME [VOLUME...]",
			Usage:    "Display detailed information on one or more volumes",
			Flags:    command.InspectFlags(),
			Arity:    command.AtLeastOne,
			Run:      runInspect,
			Examples: inspectExamples,
		},
		moveCommand(),
		{
			Name: "failover", Args: "VOLUME [NODE]", Usage: "Promote a volume replica after the volume's node has failed", Arity: upToTwo, Run: runFailover,
			Flags: flags.Set{
				flags.Bool("force", "f", "Promote the volume replica even if the volume's home node has not failed"),
				dryRunFlag(),
				detachFlag(),
			},
			Examples: failoverExamples,
		},
		{
			Name: "update", Args: "VOLUME", Usage: "Update a volume's settings, or set which node has its data", Arity: command.One, Flagged: true, Run: runUpdate,
			Flags: flags.Set{
				flags.Text("home", "", "Set the volume's home node to a node that already has the data in a volume of this name; no data is copied"),
				flags.Bool("force", "f", "With --home, set the home node even if that node has no data"),
				flags.Bool("dry-run", "", "With --home, show which data would be replaced, and change nothing"),
				flags.Many("label-add", "", "list", `Add or update a label, such as "shoal.copies=2"`, parseLabel),
				flags.List("label-rm", "", "Remove a label"),
				flags.Bool("trust", "", "Let privileged services use what the tasks of tokens and logins have written to these project files"),
			},
			Examples: updateExamples,
		},
		{
			Name:     "confirm",
			Args:     "VOLUME [VOLUME...]",
			Usage:    "Continue without the data of a volume whose disk or directory is missing",
			Arity:    command.AtLeastOne,
			Flags:    flags.Set{dryRunFlag()},
			Run:      runConfirm,
			Examples: confirmExamples,
		},
		undeleteCommand(),
		{
			Name:     "cancel",
			Args:     "VOLUME [VOLUME...]",
			Usage:    "Cancel the running move, backup or restore of one or more volumes",
			Arity:    command.AtLeastOne,
			Run:      runCancel,
			Examples: cancelExamples,
		},
		{
			Name:    "rm",
			Aliases: []string{"remove"},
			Args:    "VOLUME [VOLUME...]",
			Usage:   "Remove volumes that no service mounts and move their data to the trash, or delete data that is in the trash or was set aside",
			Arity:   command.AtLeastOne,
			Run:     runRemove,
			Flags: flags.Set{
				flags.Bool("force", "f", "Remove the volume even if some nodes cannot delete their data now; that data is left behind"),
				flags.Bool("keep-data", "", "Remove only the volume replicas; the home node keeps the data as an ordinary volume"),
				flags.Bool("purge", "", "Delete the data permanently instead of moving it to the trash"),
			},
			Examples: removeExamples,
		},
	}, backupCommands()...)
}

var upToTwo = command.Arity{Min: 1, Max: 2}

func limitFlag() *flags.Flag {
	return flags.Var("limit", "", "string", "Maximum transfer rate, such as 50MB/s", api.ParseBandwidth)
}

func detachFlag() *flags.Flag {
	return flags.Bool("detach", "d", "Exit immediately instead of waiting for the operation to finish")
}

func parseLabel(text string) ([2]string, error) {
	name, value, _ := strings.Cut(text, "=")
	if name == "" {
		return [2]string{}, errors.New("must be NAME=VALUE")
	}
	return [2]string{name, value}, nil
}

func runFailover(ctx context.Context, cli *command.CLI, in command.Input) error {
	m := api.VolumeMove{Names: in.Args[:1], Force: in.Bool("force")}
	if len(in.Args) > 1 {
		m.Node = in.Args[1]
	}
	return replaceData(ctx, cli, in, func(isDryRun bool) (api.Started, error) {
		m.DryRun = isDryRun
		return cli.Cluster().FailOverVolume(ctx, m)
	})
}

func runUpdate(ctx context.Context, cli *command.CLI, in command.Input) error {
	change := api.VolumeChange{Home: in.Text("home"), Force: in.Bool("force"), RemoveLabels: in.List("label-rm"), AddLabels: map[string]string{}}
	change.Trust = in.Bool("trust")
	for _, label := range flags.Get[[][2]string](in.Set, "label-add") {
		change.AddLabels[label[0]] = label[1]
	}
	if in.Bool("dry-run") {
		planned, err := planHome(ctx, cli, in.Args[0], change)
		if err != nil {
			return err
		}
		return printDryRun(cli, planned)
	}
	if change.Home != "" {
		planned, _ := planHome(ctx, cli, in.Args[0], change) // The real request reports an error again.
		announceReplacements(cli, planned)
	}
	return cli.Each(in.Args, func(name string) error { return cli.Cluster().UpdateVolume(ctx, name, change) })
}

func runCancel(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Each(in.Args, func(name string) error { return cli.Cluster().CancelVolumeOperation(ctx, name) })
}

func runConfirm(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Bool("dry-run") {
		return planConfirmations(ctx, cli, in.Args)
	}
	return cli.Each(in.Args, func(name string) error {
		before, err := cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{Size: true})
		if err != nil {
			return err
		}
		_, _ = fmt.Fprintln(cli.Err, describeConfirmation(before))
		if err := cli.Cluster().ConfirmVolume(ctx, name); err != nil {
			return err
		}
		// This command does not confirm the removal of old backups, which needs --confirm-prune. Only print
		// why old backups are not being removed.
		for _, problem := range health.PruneProblems(before) {
			command.PrintWarning(cli.Err, name+": "+problem)
		}
		return nil
	})
}

func moveCommand() command.Spec {
	return command.Spec{
		Name:  "move",
		Args:  "VOLUME [[VOLUME...] NODE]",
		Usage: "Move volumes to another node, with the services that mount them",
		Arity: command.AtLeastOne,
		Run:   runMove,
		Flags: flags.Set{
			flags.Bool("all", "a", "Also move the other volumes and services that must stay on the same node as this volume"),
			flags.Bool("force", "f", "Move even if this loses the data in an image's VOLUME that is nested below the mount point"),
			limitFlag(), detachFlag(),
		},
		Examples: moveExamples,
	}
}

func runMove(ctx context.Context, cli *command.CLI, in command.Input) error {
	m := api.VolumeMove{Names: in.Args, All: in.Bool("all"), Force: in.Bool("force"), Limit: flags.Get[uint64](in.Set, "limit")}
	if last := len(in.Args) - 1; last > 0 {
		m.Names, m.Node = in.Args[:last], in.Args[last]
	}
	started, err := cli.Cluster().MoveVolume(ctx, m)
	isRefused := errdefs.IsInvalidArgument(err) || errdefs.IsFailedPrecondition(err)
	switch {
	case err == nil:
		return follow(ctx, cli, started, in.Bool("detach"))
	case !isRefused || !isAtDestination(ctx, cli, m):
		return err
	case in.Bool("detach"):
		fmt.Fprintln(cli.Out, strings.Join(m.Names, "\n"))
	default:
		fmt.Fprintf(cli.Out, "%s: already on node %s\n", strings.Join(m.Names, ", "), m.Node)
	}
	return nil
}

// isAtDestination reports whether all named volumes are ready on the node that a move names. The leader refuses such a
// move, because its clients expect an operation to wait for. If a lookup fails, the leader's refusal stands.
func isAtDestination(ctx context.Context, cli *command.CLI, m api.VolumeMove) bool {
	engine, err := cli.API()
	if err != nil || m.Node == "" {
		return false
	}
	node, _, err := engine.NodeInspectWithRaw(ctx, m.Node)
	if err != nil {
		return false
	}
	for _, name := range m.Names {
		s, err := cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{})
		if err != nil || s.NodeID != node.ID || s.State != "ready" {
			return false
		}
	}
	return true
}
