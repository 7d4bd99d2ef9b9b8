package swarm

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

func listFlags() flags.Set {
	return command.BackupTargetFlags(flags.Text("format", "", format.Usage), command.NoTruncFlag())
}

func runBackupList(ctx context.Context, cli *command.CLI, in command.Input) error {
	if len(in.Args) == 0 {
		return listTargets(ctx, cli, in)
	}
	if err := cli.EnsureDaemon(ctx); err != nil {
		return err
	}
	access, err := readAccess(cli, in, false)
	if err != nil {
		return err
	}
	all, err := cli.Cluster().FullBackups(ctx, access)
	if err != nil {
		return err
	}
	table := format.Table{
		Default: "{{.ID}}\t{{.Saved}}\t{{.Stacks}}\t{{.Size}}\t{{.Status}}",
		Headers: map[string]string{"ID": "ID", "Saved": "SAVED (UTC)", "Stacks": "STACKS", "Size": "SIZE", "Status": "STATUS", "History": "HISTORY"},
		Wrapped: "Status",
	}
	// Scripts read the status from the end of the line, so they get another column only if it tells backups apart.
	hasSeveralHistories := slices.ContainsFunc(all, func(b api.FullBackup) bool { return b.History != "" && b.History != all[0].History })
	if hasSeveralHistories || command.IsInteractive(cli.Out) {
		table.Default += "\t{{.History}}"
	}
	isContinuous := slices.ContainsFunc(all, func(b api.FullBackup) bool { return b.Timeline != nil })
	var timelines format.Page
	for _, b := range all {
		status, raw := health.DescribeBackup(&b), format.Raw{"History": b.History, "Own": b.Own}
		if isContinuous {
			raw["Timeline"] = b.Timeline
		}
		if b.Timeline != nil {
			status = "newest moment, " + status
			describeTimeline(&timelines, "in history "+b.History, *b.Timeline)
		}
		table.Rows = append(table.Rows, format.Row{
			"ID":      b.ID,
			"Saved":   health.TimeToCopy(b.ID, b.At).Format(time.DateTime),
			"Stacks":  strings.Join(b.Stacks, ", "),
			"Size":    size(b.Bytes),
			"Status":  status,
			"History": health.DescribeHistory(&b),
			"Raw":     raw,
		})
	}
	if err := cli.PrintTable(table, in.Text("format")); err != nil || in.Changed("format") {
		return err
	}
	return timelines.Flush(cli.Out)
}

func listTargets(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := cli.Cluster().FullBackupTargets(ctx)
	if err != nil {
		return err
	}
	table := format.Table{
		Default: "{{.Target}}\t{{.Every}}\t{{.Keep}}\t{{.Complete}}\t{{.Status}}",
		Headers: map[string]string{
			"Target": "TARGET", "Every": "EVERY", "Keep": "KEEP", "Complete": "LAST COMPLETE", "Status": "STATUS", "Verified": "VERIFIED",
		},
		Wrapped: "Status",
	}
	// Scripts expect one line for each target, which ends with the status as long as no backup is verified.
	hasStackTable := command.IsInteractive(cli.Out) && !in.Changed("format")
	if hasStackTable || slices.ContainsFunc(all, func(s api.FullBackupStatus) bool { return s.Verification != nil }) {
		table.Default += "\t{{.Verified}}"
	}
	isContinuous := slices.ContainsFunc(all, func(s api.FullBackupStatus) bool { return s.Continuous != nil })
	var timelines format.Page
	for _, s := range all {
		row := format.Row{"Target": s.Target, "Every": "", "Keep": s.Keep.String(), "Complete": "never", "Status": targetState(s)}
		verified := summarizeVerification(s.Verification)
		if s.Verification != nil && !hasStackTable {
			for _, v := range s.Verification.Stacks {
				verified += "; " + v.Stack + " last passed: " + lastPassed(v)
			}
		}
		row["Verified"] = verified
		raw := format.Raw{"Verification": s.Verification}
		if isContinuous {
			raw["Continuous"] = s.Continuous
		}
		row["Raw"] = raw
		if s.Continuous != nil {
			describeTimeline(&timelines, "to "+s.Target, s.Continuous.Timeline)
			describeContinuous(&timelines, s.Continuous)
		}
		if s.Every > 0 {
			row["Every"] = format.Interval(s.Every)
		}
		if !s.CompleteAt.IsZero() {
			row["Complete"] = format.Ago(s.CompleteAt)
		}
		table.Rows = append(table.Rows, row)
	}
	if err := cli.PrintTable(table, in.Text("format")); err != nil || in.Changed("format") {
		return err
	}
	if hasStackTable {
		if err := listVerifiedStacks(cli, all); err != nil {
			return err
		}
	}
	return timelines.Flush(cli.Out)
}

func targetState(s api.FullBackupStatus) string {
	if s.Progress.Step != "" {
		return describeProgress(s.Progress)
	}
	return health.DescribeBackupTarget(s, time.Now())
}

// summarizeVerification says how the last verification at a target has ended. v may be nil.
func summarizeVerification(v *api.VerificationStatus) string {
	if v == nil {
		return "never"
	}
	text := format.Ago(v.StartedAt)
	switch {
	case v.InProgress:
		text = "in progress"
	case v.Error != "" && v.Every == 0 && len(v.Failures()) == 0:
		text = "not finished" // A cancellation also removes the schedule.
	case v.Error != "" || len(v.Failures()) > 0:
		text = "failed"
	}
	if v.Every > 0 {
		text += ", every " + format.Interval(v.Every)
	}
	return text
}

// listVerifiedStacks prints a second table, if "backup verify" has any results.
func listVerifiedStacks(cli *command.CLI, all []api.FullBackupStatus) error {
	table := format.Table{
		Default: "{{.Stack}}\t{{.Target}}\t{{.Passed}}\t{{.Duration}}\t{{.Result}}",
		Headers: map[string]string{"Stack": "STACK", "Target": "TARGET", "Passed": "LAST PASSED", "Duration": "DURATION", "Result": "RESULT"},
		Wrapped: "Result",
	}
	for _, s := range all {
		if s.Verification == nil {
			continue
		}
		if s.Verification.Error != "" {
			cli.Warnf("the last verification of %s did not finish: %s", s.Target, s.Verification.Error)
		}
		for _, v := range s.Verification.Stacks {
			table.Rows = append(table.Rows, verifiedStackRow(s.Target, v))
		}
	}
	if len(table.Rows) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(cli.Out); err != nil {
		return err
	}
	return cli.PrintTable(table, "")
}

func lastPassed(v api.StackVerification) string {
	if v.PassedAt.IsZero() {
		return "never"
	}
	return format.Ago(v.PassedAt)
}

func verifiedStackRow(target string, v api.StackVerification) format.Row {
	passed, result := lastPassed(v), string(v.Result)
	if reasons := slices.Concat(v.Problems, v.Skipped); len(reasons) > 0 {
		result += ": " + strings.Join(reasons, "; ")
	}
	return format.Row{"Stack": v.Stack, "Target": target, "Passed": passed, "Duration": v.Duration.Round(time.Second).String(), "Result": result}
}
