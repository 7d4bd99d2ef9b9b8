package stack

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/docker/go-units"

	"shoal/cli/command"
	"shoal/cli/format"
	"shoal/internal/api"
)

func runHistory(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	var releases []api.Release
	if err := cli.Ask(ctx, http.MethodGet, releasesPath(in.Args[0]), nil, &releases); err != nil {
		return olderManagers(err, "releases")
	}
	if len(releases) == 0 {
		return fmt.Errorf("stack %s has no releases: see 'shoal stack ls'", in.Args[0])
	}
	return historyTable(releases, in.Bool("no-trunc")).Write(cli.Out, in.Text("format"))
}

func historyTable(releases []api.Release, full bool) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Release": "RELEASE", "Created": "CREATED", "Time": "TIME", "Who": "WHO", "Source": "SOURCE", "Result": "RESULT",
			"Problem": "PROBLEM", "Changes": "CHANGES",
		},
		Default: "{{.Release}}\t{{.Created}}\t{{.Who}}\t{{.Source}}\t{{.Result}}\t{{.Changes}}",
	}
	if full {
		t.Default += "\t{{.Problem}}"
	}
	for _, r := range releases {
		changes, source := strings.Join(r.Changes, "; "), cmp.Or(r.Source, "files")
		switch {
		case r.Outside:
			source = "outside stack deploy"
		case r.RollbackTo != 0:
			source = fmt.Sprintf("rollback to %d", r.RollbackTo)
		}
		if !full {
			changes, source = format.Shorten(shortDigests(shortBuilds(changes)), 80), shortDigests(source)
		}
		t.Rows = append(t.Rows, format.Row{
			"Release": r.Number, "Created": units.HumanDuration(time.Since(r.Time)) + " ago", "Time": r.Time.Format(time.RFC3339),
			"Who": r.Who, "Source": source, "Result": string(r.Result), "Problem": r.Problem, "Changes": changes,
		})
	}
	return t
}

// shortBuilds leaves only the tags of images that nodes have built: the rest of their names never changes, and
// the hash of their files says no more.
func shortBuilds(text string) string {
	words := strings.Split(strings.ReplaceAll(text, ", label "+api.BuildInputsLabel, ""), " ")
	for i, word := range words {
		if _, tag, _ := strings.Cut(word, ":"); api.IsBuilt(word) {
			words[i] = "build:" + tag
		}
	}
	return strings.Join(words, " ")
}

// shortDigits is enough to tell the digests in a history apart.
const shortDigits = 7

// shortDigests cuts the digests in a text to their first digits.
func shortDigests(text string) string {
	parts := strings.Split(text, "@sha256:")
	for i, part := range parts[1:] {
		rest := strings.TrimLeft(part, "0123456789abcdef")
		parts[i+1] = part[:min(shortDigits, len(part)-len(rest))] + rest
	}
	return strings.Join(parts, "@")
}
