package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// This file has the output of the commands that give volumes other data.

// DryRunNote is the last line of a dry run.
const DryRunNote = "This was a dry run: nothing was changed."

func dryRunFlag() *flags.Flag {
	return flags.Bool("dry-run", "", "Show which data would be replaced, and change nothing")
}

// replaceData names the volumes that get other data, starts the operation, and shows its progress.
func replaceData(ctx context.Context, cli *command.CLI, in command.Input, start func(isDryRun bool) (api.Started, error)) error {
	planned, err := start(true)
	if err != nil {
		return err
	}
	if in.Bool("dry-run") {
		return printDryRun(cli, markWarnings(cli, planned))
	}
	announceReplacements(cli, planned)
	started, err := start(false)
	if err != nil {
		return err
	}
	started.Replacements = slices.DeleteFunc(started.Replacements, func(r api.VolumeReplacement) bool {
		isSame := func(p api.VolumeReplacement) bool { return p.Volume == r.Volume && p.OldNode == r.OldNode }
		return started.Node == planned.Node && slices.ContainsFunc(planned.Replacements, isSame)
	})
	announceReplacements(cli, started) // The cluster may have changed between the two requests.
	return follow(ctx, cli, markWarnings(cli, started), in.Bool("detach"))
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

// planHome returns what "volume update --home" replaces.
func planHome(ctx context.Context, cli *command.CLI, name string, change api.VolumeChange) (api.Started, error) {
	change.DryRun = true
	if err := cli.Cluster().UpdateVolume(ctx, name, change); err != nil {
		return api.Started{}, err
	}
	status, err := cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{})
	if err != nil && !errdefs.IsNotFound(err) {
		return api.Started{}, err
	}
	replacement := api.VolumeReplacement{Volume: name, With: "the data that is"}
	if status.Node != change.Home && status.NodeID != change.Home && status.State != api.VolumeStateMissing {
		replacement.OldNode = status.Node
	}
	return api.Started{Node: change.Home, Replacements: []api.VolumeReplacement{replacement}}, nil
}

// planConfirmations is the dry run of "volume confirm".
func planConfirmations(ctx context.Context, cli *command.CLI, names []string) error {
	text := ""
	for _, name := range names {
		status, err := cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{Size: true})
		if err != nil {
			return err
		}
		text += describeConfirmation(status) + "\n"
	}
	_, err := fmt.Fprintln(cli.Out, text+DryRunNote)
	return err
}

// describeConfirmation says what "volume confirm" does to a volume.
func describeConfirmation(s api.VolumeStatus) string {
	if s.State != api.VolumeStateMissing {
		return s.Name + ": no task and no volume replica was waiting for a confirmation"
	}
	var nodes []string
	for _, c := range s.Copies {
		if !c.At.IsZero() {
			nodes = append(nodes, c.Node)
		}
	}
	text := fmt.Sprintf("Volume %s continues with the data that is now on node %s", s.Name, s.Node)
	if len(nodes) > 0 {
		text += "; that replaces its volume replicas on " + strings.Join(nodes, ", ") + ", which go to the trash"
	}
	return text
}
