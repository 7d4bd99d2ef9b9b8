package volume

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cluster/api"
	"shoal/cluster/endpoint"
)

// This file has the output of the commands that give volumes other data.

// DryRunNote is the last line of a dry run.
const DryRunNote = "This was a dry run: nothing was changed."

func dryRunFlag() *flags.Flag {
	return flags.Bool("dry-run", "", "Show which data would be replaced, and change nothing")
}

// followReplacement names the volumes that get other data, and then shows the operation's progress, except in a dry run.
func followReplacement(ctx context.Context, cli *command.CLI, in command.Input, started api.Started) error {
	if in.Bool("dry-run") {
		cli.Warn(started.Warnings)
		return printDryRun(cli, started)
	}
	announceReplacements(cli, started)
	return follow(ctx, cli, started, in.Bool("detach"))
}

func printDryRun(cli *command.CLI, started api.Started) error {
	text := ""
	for _, r := range started.Replacements {
		text += fmt.Sprintf("Volume %s would get %s on node %s", r.Volume, r.With, started.Node)
		if r.OldNode != "" {
			text += "; its present data would be kept on node " + r.OldNode
		}
		text += "\n"
	}
	_, err := fmt.Fprintln(cli.Out, text+DryRunNote)
	return err
}

// announceReplacements writes to standard error, because scripts read the names that --detach prints.
func announceReplacements(cli *command.CLI, started api.Started) {
	for _, r := range started.Replacements {
		if r.OldNode != "" {
			_, _ = fmt.Fprintf(cli.Err, "Replacing volume %s with %s on node %s; its present data is kept on node %s\n",
				r.Volume, r.With, started.Node, r.OldNode)
		}
	}
}

// rehearseHome is the dry run of "volume update".
func rehearseHome(ctx context.Context, cli *command.CLI, name string, change api.VolumeChange) error {
	change.DryRun = true
	if err := cli.Cluster().UpdateVolume(ctx, name, change); err != nil {
		return err
	}
	status, err := cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{})
	if err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	replacement := api.VolumeReplacement{Volume: name, With: "the data that is"}
	if status.Node != change.Home && status.NodeID != change.Home && status.State != api.VolumeStateMissing {
		replacement.OldNode = status.Node
	}
	return printDryRun(cli, api.Started{Node: change.Home, Replacements: []api.VolumeReplacement{replacement}})
}
