package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func releaseCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "history", Args: "STACK", Usage: "List the releases of a stack and the changes in each release", Arity: command.One, Run: runHistory,
			Flags:    flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag()},
			Examples: historyExamples,
		},
		{
			Name: "rollback", Args: "STACK", Usage: "Roll back the services, configs and secrets of a stack to an earlier release",
			Flags: rollbackFlags(), Arity: command.One, Run: runRollback,
			Examples: rollbackExamples,
		},
		allowCommand(),
	}
}

func rollbackFlags() flags.Set {
	return flags.Set{
		flags.Bool("detach", "d", "Exit immediately instead of waiting for the stack services to converge"),
		command.ResultFormatFlag(),
		progressFlag(),
		flags.Bool("quiet", "q", "Suppress progress output"),
		flags.Duration("timeout", "Stop waiting after this time, with exit code 4").WithDefault("none"),
		flags.Var("to", "", "release", `Number of the release to roll back to, as shown by "stack history"`, releaseNumber).
			WithDefault("the last release that worked before the current one"),
		flags.Text("from-point", "", "ID of an older restore point of the release, made by a one-off command; needs --with-data"),
		flags.Bool("with-data", "", "Also return the stack's volumes to the release's restore point; later writes are undone"),
		flags.Bool("dry-run", "", "Show what would change and which volumes would be replaced, and change nothing"),
		command.YesFlag(),
	}
}

func releaseNumber(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, errors.New(`must be the number of a release: see "shoal stack history"`)
	}
	return n, nil
}

func runRollback(ctx context.Context, cli *command.CLI, in command.Input) error {
	err := withOutcome(ctx, cli, in, func(o *outcome) error { return rollBack(ctx, cli, in, o) })
	if n, numberErr := releaseNumber(in.Args[0]); numberErr == nil && api.ReasonOf(err).Code == api.ReasonNoReleases {
		return fmt.Errorf("%w\nThe argument names a stack. For release %d, run \"shoal stack rollback --to %[2]d\"", err, n)
	}
	return err
}

func rollBack(ctx context.Context, cli *command.CLI, in command.Input, o *outcome) error {
	o.Stack = in.Args[0]
	if err := validStacks(in.Args); err != nil {
		return err
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	out := newPrinter(cli, in)
	options := optionsOf(cli, in)
	options.WithData = in.Bool("with-data")
	options.KeepData = in.Changed("with-data") && !options.WithData
	options.FromPoint = in.Text("from-point")
	if options.FromPoint != "" && !options.WithData {
		return errors.New("--from-point needs --with-data")
	}
	if in.Bool("dry-run") {
		return showRollback(ctx, cli, in, options)
	}
	options.OnlyNewWarnings = true
	out.outcome = o
	out.useScreen(in, o.Stack)
	return out.finishWithEndpoints(ctx, out.deployer().Rollback(ctx, o.Stack, flags.Get[uint64](in.Set, "to"), options))
}

func runHistory(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	releases, err := cli.Cluster().Releases(ctx, in.Args[0])
	if err != nil {
		return err
	}
	if len(releases) == 0 {
		return suggest.UnknownStack(in.Args[0], fmt.Errorf("stack %s has no releases: see 'shoal stack ls'", in.Args[0]))
	}
	// Restore points need a quorum, and the history is also useful without them.
	points, _ := cli.Cluster().RestorePoints(ctx, in.Args[0])
	if command.IsInteractive(cli.Out) && !in.AnyChanged("format", "no-trunc") {
		return cli.PrintTable(timelineTable(in.Args[0], releases, points), "")
	}
	return cli.PrintTable(historyTable(releases, points, in.Bool("no-trunc")), in.Text("format"))
}

func historyTable(releases []api.Release, points []api.PointStatus, full bool) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Release": "RELEASE", "Created": "CREATED", "Time": "TIME", "Who": "WHO", "Source": "SOURCE", "Result": "RESULT",
			"Problem": "PROBLEM", "Changes": "CHANGES", "Commit": "COMMIT", "Data": "DATA",
		},
		Default:  "{{.Release}}\t{{.Created}}\t{{.Who}}\t{{.Source}}\t{{.Result}}\t{{.Changes}}",
		Optional: []string{"Who"}, Wrapped: "Changes",
	}
	if full {
		t.Default += "\t{{.Problem}}"
	}
	if full && slices.ContainsFunc(releases, func(r api.Release) bool { return r.Checkout.Commit != "" }) {
		t.Default += "\t{{.Commit}}"
	}
	if len(points) > 0 {
		t.Default += "\t{{.Data}}"
	}
	for _, r := range releases {
		var point *api.PointStatus
		if i := slices.IndexFunc(points, func(p api.PointStatus) bool { return p.Release == r.Number }); i >= 0 {
			point = &points[i]
		}
		changes, source := strings.Join(r.Changes, "; "), describeSource(r.Source, r.RollbackTo)
		if r.Outside && r.Source == "" && r.RollbackTo == 0 {
			source = "outside stack deploy"
		}
		if !full {
			changes, source = format.Shorten(shortDigests(shortBuilds(changes)), 80), shortDigests(source)
		}
		t.Rows = append(t.Rows, format.Row{
			"Release": r.Number, "Created": units.HumanDuration(time.Since(r.Time)) + " ago", "Time": r.Time.Format(time.RFC3339),
			"Who": r.Who, "Source": source, "Result": string(r.Result), "Problem": r.Problem, "Changes": changes,
			"Commit": describeCheckout(r.Checkout, full), "Data": describeData(point, full),
			"Raw": format.Raw{"Release": r.Number, "CreatedAt": format.Timestamp(r.Time), "Checkout": r.Checkout, "RestorePoint": point},
		})
	}
	return t
}

// describeData describes the restore point of a release, which may be nil.
func describeData(p *api.PointStatus, full bool) string {
	switch {
	case p == nil:
		return ""
	case p.Problem != "" && full:
		return "unavailable: " + p.Problem
	case p.Problem != "":
		return "unavailable"
	}
	return units.HumanSizeWithPrecision(float64(p.Bytes), 3) + ", " + strings.ToLower(units.HumanDuration(time.Since(p.Time))) + " ago"
}

// describeSource says where a deployment has come from.
func describeSource(source string, rollbackTo uint64) string {
	if rollbackTo != 0 {
		return fmt.Sprintf("rollback to %d", rollbackTo)
	}
	return cmp.Or(source, "files")
}

// describeCheckout returns the commit of a checkout, and whether there were uncommitted changes.
func describeCheckout(c api.Checkout, full bool) string {
	commit := c.Commit
	if !full {
		commit = commit[:min(len(commit), shortDigits)]
	}
	if c.State == "" {
		return commit
	}
	return fmt.Sprintf("%s (%s)", commit, c.State)
}

// shortBuilds shortens the names of images built on cluster nodes to their tags, because the rest of these
// names never changes. It also drops mentions of the build inputs hash label, which adds no information.
func shortBuilds(text string) string {
	words := strings.Split(strings.ReplaceAll(text, ", label "+api.BuildInputsLabel, ""), " ")
	for i, word := range words {
		if _, tag, _ := strings.Cut(word, ":"); api.IsBuilt(word) {
			words[i] = "build:" + tag
		}
	}
	return strings.Join(words, " ")
}

// shortDigits is the number of hex digits that is enough to distinguish the digests in a release history.
const shortDigits = 7

// shortDigests truncates the SHA-256 digests in a text to their first hex digits.
func shortDigests(text string) string {
	parts := strings.Split(text, "@sha256:")
	for i, part := range parts[1:] {
		rest := strings.TrimLeft(part, "0123456789abcdef")
		parts[i+1] = part[:min(shortDigits, len(part)-len(rest))] + rest
	}
	return strings.Join(parts, "@")
}
