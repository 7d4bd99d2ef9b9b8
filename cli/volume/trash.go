package volume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func undeleteCommand() command.Spec {
	return command.Spec{
		Name: "undelete", Args: "NAME", Usage: "Restore volume data from the trash, or old data that was set aside when it was replaced", Arity: command.One, Run: runUndelete,
		Flags: flags.Set{
			flags.Text("to", "", "Name of the volume to restore into (defaults to the original volume)"),
			flags.Bool("force", "f", "Replace the volume's existing data; the old data is kept under another name"),
			dryRunFlag(),
			detachFlag(),
		},
		Examples: undeleteExamples,
	}
}

func runUndelete(ctx context.Context, cli *command.CLI, in command.Input) error {
	request := api.Undelete{To: in.Text("to"), Force: in.Bool("force")}
	return replaceData(ctx, cli, in, func(isDryRun bool) (api.Started, error) {
		request.DryRun = isDryRun
		return cli.Cluster().UndeleteVolume(ctx, in.Args[0], request)
	})
}

// trashMatching returns the entries in the volume trash that match the filters of "volume ls".
func trashMatching(ctx context.Context, cli *command.CLI, in command.Input) (all []api.TrashEntry, err error) {
	list := cli.Cluster().Trash
	if in.Bool("all") {
		list = cli.Cluster().AllTrash
	}
	all, err = list(ctx)
	which := in.Filters()
	return slices.DeleteFunc(all, func(e api.TrashEntry) bool {
		matches := which.FuzzyMatch("name", e.Volume) && which.ExactMatch("node", e.Node) && which.ExactMatch("stack", e.Labels[api.StackLabel])
		return !matches || which.Contains("service")
	}), err
}

func listTrash(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := trashMatching(ctx, cli, in)
	if err != nil {
		return err
	}
	t := format.Table{
		Headers: map[string]string{
			"Name":    "NAME",
			"Volume":  "VOLUME",
			"Node":    "NODE",
			"Size":    "SIZE",
			"Deleted": "DELETED",
			"Expires": "EXPIRES",
			"Reason":  "REASON",
		},
		Default:  "{{.Name}}\t{{.Volume}}\t{{.Node}}\t{{.Size}}\t{{.Expires}}\t{{.Reason}}",
		Optional: []string{"Volume", "Size"}, Wrapped: "Reason",
	}
	for _, e := range all {
		raw := format.Raw{"SizeBytes": nil, "DeletedAt": format.Timestamp(e.DeletedAt), "ExpiresAt": format.Timestamp(e.ExpiresAt)}
		row := format.Row{
			"Name":    e.Name,
			"Volume":  e.Volume,
			"Node":    e.Node,
			"Size":    "",
			"Deleted": utcIfKnown(e.DeletedAt),
			"Expires": utcIfKnown(e.ExpiresAt),
			"Reason":  e.Reason,
			"Raw":     raw,
		}
		if e.SetAside && e.ExpiresAt.IsZero() {
			row["Expires"] = "never"
		}
		if e.Bytes != nil {
			row["Size"], raw["SizeBytes"] = size(*e.Bytes), *e.Bytes
		}
		t.Rows = append(t.Rows, row)
	}
	return cli.PrintTable(t, command.ListFormat(in, "{{.Name}}"))
}

// noteTrash prints the newest entries of the volume trash below the list of volumes. It prints nothing if the
// user may not see the trash, or if the leader runs a release without a trash.
func noteTrash(ctx context.Context, cli *command.CLI, in command.Input) {
	const shown = 5
	// Check the user's permissions first. A denied request would appear in the audit log, although the user
	// never asked to see the trash.
	rights, err := cli.Cluster().CallerRights(ctx)
	if err != nil || !rights.All {
		return
	}
	all, err := trashMatching(ctx, cli, in)
	if err != nil || len(all) == 0 {
		return
	}
	for _, e := range all[max(0, len(all)-shown):] {
		fmt.Fprintf(cli.Err, "In the trash of %s until %s: %s\n", e.Node, utcIfKnown(e.ExpiresAt), e.Name)
	}
	if len(all) > shown {
		fmt.Fprintf(cli.Err, "The trash has %d entries in total. ", len(all))
	}
	fmt.Fprintln(cli.Err, `"shoal volume ls --trash" shows details, and "shoal volume undelete NAME" restores data.`)
}

func utcIfKnown(t time.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return utc(t)
}
