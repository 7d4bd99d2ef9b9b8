package service

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

func historyCommand() command.Spec {
	return command.Spec{
		Name: "history", Args: "SERVICE", Usage: "List the revisions of a service and the changes in each revision", Arity: command.One, Run: runHistory,
		Flags: flags.Set{
			flags.Text("format", "", format.Usage),
			command.NoTruncFlag(),
		},
		Examples: historyExamples,
	}
}

func runHistory(ctx context.Context, cli *command.CLI, in command.Input) error {
	revisions, err := cli.Cluster().ServiceHistory(ctx, in.Args[0])
	if err != nil {
		return err
	}
	if err := cli.PrintTable(historyTable(revisions, in.Bool("no-trunc")), in.Text("format")); err != nil || in.Changed("format") {
		return err
	}
	return printUnlistedChanges(ctx, cli, in.Args[0])
}

// printUnlistedChanges prints the latest changes to a service that did not create a revision, such as scaling. As in
// Docker, a rollback reverts these changes too.
func printUnlistedChanges(ctx context.Context, cli *command.CLI, name string) error {
	client, err := cli.API()
	if err != nil {
		return err
	}
	service, _, err := client.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	if err != nil || service.PreviousSpec == nil {
		return err
	}
	previous := specs.RolledBack(*service.PreviousSpec, &service.Spec, time.Now())
	var changes []string
	for _, d := range compose.Differences(previous, service.Spec) {
		if !d.Replaces() && !d.Moves() {
			changes = append(changes, "  "+d.String())
		}
	}
	if len(changes) > 0 {
		fmt.Fprintf(cli.Err, "\nChanges to replicas, labels and settings do not create a revision, but 'shoal service rollback "+
			"%s' also reverts the last such change:\n%s\n", service.Spec.Name, strings.Join(changes, "\n"))
	}
	return nil
}

func historyTable(revisions []api.RevisionSummary, full bool) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Revision": "REVISION", "Name": "NAME", "Created": "CREATED", "Tasks": "RUNNING", "From": "FROM",
			"Image": "IMAGE", "Changes": "CHANGES", "Current": "CURRENT", "Mark": "",
		},
		Default: "{{.Revision}}{{.Mark}}\t{{.Name}}\t{{.Created}}\t{{.Tasks}}\t{{.Changes}}",
		Wrapped: "Changes",
	}
	for _, r := range revisions {
		changes, from := strings.Join(r.Changes, ", "), fmt.Sprint(r.From)
		switch {
		case r.From == 0:
			changes, from = "created with image "+r.Image, ""
		case changes == "":
			changes = "no visible changes"
		}
		image := r.Image
		if !full {
			changes, image = format.Shorten(withoutDigests(changes), 80), withoutDigest(image)
		}
		if r.From != 0 && r.From != r.Number-1 {
			changes = fmt.Sprintf("(based on revision %d) %s", r.From, changes)
		}
		mark := ""
		if r.Current {
			mark = " *"
		}
		t.Rows = append(t.Rows, format.Row{
			"Revision": r.Number, "Name": r.Name, "Current": r.Current, "Mark": mark, "From": from, "Image": image, "Changes": changes,
			"Created": units.HumanDuration(time.Since(r.CreatedAt)) + " ago", "Tasks": r.Tasks,
			"Raw": format.Raw{"Revision": r.Number, "From": format.If(r.From != 0, r.From), "Tasks": r.Tasks, "CreatedAt": format.Timestamp(r.CreatedAt)},
		})
	}
	return t
}

// withoutDigests removes the digests of images that also have a tag.
func withoutDigests(text string) string {
	words := strings.Split(text, " ")
	for i, w := range words {
		if at := strings.Index(w, "@sha256:"); at > 0 && strings.Contains(w[strings.LastIndex(w[:at], "/")+1:at], ":") {
			words[i] = w[:at] + strings.TrimLeft(w[at+len("@sha256:"):], "0123456789abcdef")
		}
	}
	return strings.Join(words, " ")
}
