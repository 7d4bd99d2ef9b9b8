package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

// awaitContinuous waits until the continuous backup at a target has all data and an estimate, and then describes it.
func awaitContinuous(ctx context.Context, cli *command.CLI, target string) error {
	var status *api.ContinuousStatus
	var failure error
	err := watchProgress(ctx, cli, `The continuous backup starts in the background: "shoal backup ls" shows it.`, func() (api.Progress, bool, error) {
		all, err := cli.Cluster().FullBackupTargets(ctx)
		if err != nil {
			return api.Progress{}, false, err
		}
		status = nil
		if i := slices.IndexFunc(all, func(s api.FullBackupStatus) bool { return s.Target == target && s.Continuous != nil }); i >= 0 {
			status = all[i].Continuous
		}
		var step string
		step, failure = continuousStep(status)
		return api.Progress{Step: step}, step == "", nil
	})
	if err := cmp.Or(err, failure); err != nil {
		return err
	}
	if status.Problem != "" {
		cli.Warnf("%s", status.Problem)
	}
	var p format.Page
	describeContinuous(&p, status)
	return p.Flush(cli.Out)
}

// continuousStep returns what a new continuous backup has yet to do, or "" if it is running or has failed.
func continuousStep(s *api.ContinuousStatus) (step string, _ error) {
	if s == nil {
		return "", errors.New("the continuous backup was stopped")
	}
	for _, p := range health.ContinuousProblems(s, s.CheckedAt) { // The clock of this machine may be wrong.
		if p.Gap != nil && (p.Why != "" || !p.IsBrief) {
			return "", fmt.Errorf(`the full backup is saved, but %s; the cluster keeps trying: see "shoal backup ls"`, p)
		}
	}
	switch {
	case s.Timeline.Until.IsZero() || len(s.Timeline.OpenGaps()) > 0:
		return "storing the first moment", nil
	case s.MeasuredFor == 0:
		return "measuring the changes", nil
	}
	return "", nil
}

func describeContinuous(p *format.Page, s *api.ContinuousStatus) {
	p.Line("%s", health.DescribeContinuous(s.Timeline))
	for _, slow := range s.Slow {
		p.Line("Note: %s", health.DescribeSlow(slow))
	}
	if s.MeasuredFor > 0 {
		p.Line("A day of changes takes about %s at the target, estimated from the last %s.", size(s.BytesPerDay), s.MeasuredFor.Round(time.Second))
	}
}

// describeTimeline adds a timeline below a table of backups.
func describeTimeline(p *format.Page, name string, t api.Timeline) {
	p.Line("")
	entries := health.TimelineEntries(t)
	if len(entries) == 0 {
		p.Line("The continuous backup %s has no moment yet.", name)
		return
	}
	p.Line("Timeline of the continuous backup %s (UTC; pass a time to --at):", name)
	for _, e := range entries {
		p.Line("  %s  %s", e.Time(), strings.Join(strings.Fields(e.Event), " "))
	}
}
