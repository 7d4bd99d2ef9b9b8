package backups

import (
	"context"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// listTargets returns the result of Targets as far as the caller may see it.
func listTargets(_ context.Context, c *control.Control, _ feature.Path) ([]api.FullBackupStatus, error) {
	rights := c.Grant()
	if !rights.Somewhere(access.ListBackups, access.Services) {
		return nil, c.MayEverything() // This refuses a role in log-only mode, which the endpoint has admitted.
	}
	all := Targets(c)
	if !rights.Everything() {
		for i, s := range all {
			all[i] = statusForStacks(s, func(stack string) bool { return rights.May(access.ListBackups, access.Services, stack) })
		}
	}
	return all, nil
}

// hiddenCause takes the place of a text that may name other stacks.
const hiddenCause = `an administrator sees the cause with "shoal backup ls"`

// statusForStacks returns the schedule and the results of a target, without anything that names another stack. It copies
// only the fields that it knows, so that a new field stays hidden.
func statusForStacks(s api.FullBackupStatus, isOwn func(stack string) bool) api.FullBackupStatus {
	hide := func(cause string) string {
		if cause == "" {
			return ""
		}
		return hiddenCause
	}
	shown := api.FullBackupStatus{Target: s.Target, Every: s.Every, Keep: s.Keep, DueFrom: s.DueFrom, CompleteAt: s.CompleteAt, RunID: s.RunID}
	if s.Progress.Step != "" {
		shown.Progress.Step = "in progress"
	}
	if o := s.Outcome; o != nil {
		shown.Outcome = &api.FullBackupOutcome{
			RunID: o.RunID, At: o.At, Error: hide(o.Error), Damage: hide(o.Damage), ReadBackProblem: hide(o.ReadBackProblem),
		}
		if b := o.Backup; b != nil {
			stacks := slices.DeleteFunc(slices.Clone(b.Stacks), func(stack string) bool { return !isOwn(stack) })
			shown.Outcome.Backup = &api.FullBackup{ID: b.ID, At: b.At, Stacks: stacks}
			if len(b.Missing) > 0 {
				shown.Outcome.Backup.Missing = []string{hiddenCause}
			}
		}
	}
	if c := s.Continuous; c != nil {
		shown.Continuous = &api.ContinuousStatus{CheckedAt: c.CheckedAt, Problem: hide(c.Problem), Timeline: timelineForStacks(c.Timeline, isOwn)}
	}
	if v := s.Verification; v != nil {
		shown.Verification = &api.VerificationStatus{
			Every: v.Every, RunID: v.RunID, StartedAt: v.StartedAt, InProgress: v.InProgress, Error: hide(v.Error),
			Stacks: slices.DeleteFunc(slices.Clone(v.Stacks), func(one api.StackVerification) bool { return !isOwn(one.Stack) }),
		}
	}
	return shown
}

// timelineForStacks returns the gaps and deployments of some stacks. A gap gets their names in place of those of its volumes,
// because a volume may be shared with another stack.
func timelineForStacks(t api.Timeline, isOwn func(stack string) bool) api.Timeline {
	shown := api.Timeline{Since: t.Since, Until: t.Until, Span: t.Span}
	for _, g := range t.Gaps {
		stacks := slices.DeleteFunc(slices.Clone(g.Stacks), func(stack string) bool { return !isOwn(stack) })
		if len(stacks) > 0 || len(g.Volumes) == 0 {
			shown.Gaps = append(shown.Gaps, api.TimelineGap{
				Volumes: stacks, Stacks: stacks, From: g.From, To: g.To, Why: hiddenCause, IsFirstCopy: g.IsFirstCopy,
			})
		}
	}
	shown.Deployments = slices.DeleteFunc(slices.Clone(t.Deployments), func(d api.TimelineDeployment) bool { return !isOwn(d.Stack) })
	return shown
}
