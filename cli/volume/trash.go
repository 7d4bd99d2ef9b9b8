package volume

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
)

const trashBase = "/shoal/trash"

func trashPathOf(name string) string { return trashBase + "/" + url.PathEscape(name) }

func undeleteCommand() command.Spec {
	return command.Spec{
		Name: "undelete", Args: "NAME", Usage: "Restore data from the trash, or data that was set aside", Arity: command.One, Run: runUndelete,
		Flags: flags.Set{
			flags.Text("to", "", "Name of the volume that gets the data (default the volume that it came from)"),
			flags.Bool("force", "f", "Replace the data that the volume has; it is kept under another name"),
			detachFlag(),
		},
	}
}

func runUndelete(ctx context.Context, cli *command.CLI, in command.Input) error {
	request := api.Undelete{To: in.Text("to"), Force: in.Bool("force")}
	return start(ctx, cli, trashPathOf(in.Args[0])+"/undelete", request, in.Bool("detach"))
}

// trashMatching returns the data in the trash that the filters of "volume ls" select.
func trashMatching(ctx context.Context, cli *command.CLI, in command.Input) (all []api.TrashEntry, err error) {
	err = cli.Ask(ctx, http.MethodGet, trashBase, nil, &all)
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
		Default: "{{.Name}}\t{{.Volume}}\t{{.Node}}\t{{.Size}}\t{{.Expires}}\t{{.Reason}}",
	}
	for _, e := range all {
		row := format.Row{
			"Name":    e.Name,
			"Volume":  e.Volume,
			"Node":    e.Node,
			"Size":    "",
			"Deleted": utcIfKnown(e.DeletedAt),
			"Expires": utcIfKnown(e.ExpiresAt),
			"Reason":  e.Reason,
		}
		if e.Bytes != nil {
			row["Size"] = size(*e.Bytes)
		}
		t.Rows = append(t.Rows, row)
	}
	return t.Write(cli.Out, command.ListFormat(in, "{{.Name}}"))
}

// noteTrash names the newest data in the trash below the list of volumes. It prints nothing for a user who may
// not see the trash, or if the leader is too old to have one.
func noteTrash(ctx context.Context, cli *command.CLI, in command.Input) {
	const shown = 5
	// Asking without the right would add a refusal to the audit log, for something that the user has not requested.
	var rights api.Rights
	if err := cli.Ask(ctx, http.MethodGet, "/shoal/rights", nil, &rights); err != nil || !rights.All {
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
		fmt.Fprintf(cli.Err, "The trash has %d more. ", len(all)-shown)
	}
	fmt.Fprintln(cli.Err, `"shoal volume ls --trash" shows details, and "shoal volume undelete NAME" restores data.`)
}

func utcIfKnown(t time.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return utc(t)
}
