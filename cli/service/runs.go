package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/pkg/stringid"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

func runCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "run", Args: "SERVICE [SERVICE...]", Usage: "Run one or more jobs now, without waiting for their schedule",
			Flags: waitFlags(), Arity: command.AtLeastOne, Run: runJob,
			Examples: runJobExamples,
		},
		{
			Name: "runs", Args: "SERVICE", Usage: "List the recent runs of a scheduled job", Arity: command.One, Run: listRuns,
			Flags: flags.Set{
				flags.Text("format", "", format.Usage),
				command.NoTruncFlag(),
			},
			Examples: runsExamples,
		},
	}
}

func runJob(ctx context.Context, cli *command.CLI, in command.Input) error {
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	var failed []error
	type started struct {
		id, name string
		run      uint64
	}
	var waitFor []started
	for _, name := range in.Args {
		id, err := m.RunJob(ctx, name)
		var run uint64
		if err == nil {
			run, err = startedRun(ctx, cli, id)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", name, err))
			continue
		}
		fmt.Fprintln(cli.Out, name)
		waitFor = append(waitFor, started{id, name, run})
	}
	if in.Bool("detach") {
		return errors.Join(failed...)
	}
	for _, job := range waitFor {
		if err := waitForRun(ctx, cli, manage.Change{Service: job.id}, job.name, job.run, in.Bool("quiet")); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", job.name, err))
		}
	}
	return errors.Join(failed...)
}

func listRuns(ctx context.Context, cli *command.CLI, in command.Input) error {
	runs, err := cli.Cluster().JobRuns(ctx, in.Args[0])
	if err != nil {
		return err
	}
	t := runTable(runs, in.Bool("no-trunc"))
	if cli.TableWidth > 0 { // A terminal shows the whole error, on several lines.
		for i, r := range runs {
			t.Rows[i]["Error"] = runError(r)
		}
	}
	return cli.PrintTable(t, in.Text("format"))
}

// runError returns the error and warning of a job run, and the time of the next attempt if the run will be retried.
func runError(r api.RunSummary) string {
	text := r.Err
	if !r.RetryAt.IsZero() {
		text = "next attempt at " + r.RetryAt.Local().Format(time.TimeOnly+" MST") + ": " + text
	}
	if r.Warning != "" && text != "" {
		return text + "; " + r.Warning
	}
	return cmp.Or(text, r.Warning)
}

const timeWithZone = time.DateTime + " MST"

func runTable(runs []api.RunSummary, full bool) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Run": "RUN", "Due": "DUE", "Started": "STARTED", "Duration": "DURATION", "Result": "RESULT", "Skipped": "SKIPPED",
			"Error": "ERROR", "Tasks": "TASKS", "Failures": "FAILURES", "Retry": "RETRY",
		},
		Default:  "{{.Run}}\t{{.Due}}\t{{.Started}}\t{{.Duration}}\t{{.Result}}\t{{.Failures}}\t{{.Skipped}}\t{{.Tasks}}\t{{.Error}}",
		Optional: []string{"Skipped", "Due", "Tasks"}, Wrapped: "Error",
	}
	for _, r := range runs {
		row := format.Row{
			"Run": fmt.Sprint(r.Iteration), "Due": "by hand", "Started": "", "Duration": "", "Result": string(r.Result),
			"Skipped": r.Skipped, "Failures": r.Failures, "Retry": "",
			"Raw": format.Raw{
				"Run": format.If(!r.StartedAt.IsZero(), r.Iteration), "Skipped": r.Skipped, "Failures": r.Failures,
				"DueAt": format.Timestamp(r.Due), "RetryAt": format.Timestamp(r.RetryAt),
				"StartedAt": format.Timestamp(r.StartedAt), "EndedAt": format.Timestamp(r.EndedAt),
				"DurationSeconds": format.If(!r.StartedAt.IsZero(), cmp.Or(r.EndedAt, time.Now()).Sub(r.StartedAt).Seconds()),
			},
		}
		if !r.RetryAt.IsZero() {
			row["Retry"] = r.RetryAt.Local().Format(timeWithZone)
		}
		if !r.Due.IsZero() {
			row["Due"] = r.Due.Local().Format(timeWithZone)
		}
		switch {
		case r.StartedAt.IsZero():
			row["Run"] = "-"
		case r.Result == "":
			row["Result"] = string(cmp.Or(r.State, api.RunRunning))
			r.EndedAt = time.Now()
			fallthrough
		default:
			row["Started"] = units.HumanDuration(time.Since(r.StartedAt)) + " ago"
			row["Duration"] = r.EndedAt.Sub(r.StartedAt).Round(time.Second).String()
		}
		tasks := make([]string, 0, len(r.Tasks))
		for _, id := range r.Tasks {
			if !full {
				id = stringid.TruncateID(id)
			}
			tasks = append(tasks, id)
		}
		row["Tasks"] = strings.Join(tasks, " ")
		row["Error"] = runError(r)
		if !full {
			row["Error"] = format.Shorten(runError(r), 80)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}
