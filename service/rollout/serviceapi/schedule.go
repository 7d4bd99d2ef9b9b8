package serviceapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Run starts a run of a job manually.
func Run(ctx context.Context, c *control.Control, ref string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		old, err := control.FindService(c.Sees(&tx.View), ref)
		if err != nil {
			return err
		}
		name := old.Spec.Name
		switch {
		case old.JobStatus == nil:
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("service %s is not a job: use 'shoal service restart "+
				"%s' to replace its tasks", name, name))
		case old.Settings().Stopped:
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("service %s is stopped: 'shoal service start %s' starts it", name, name))
		}
		beside := old.Settings().Overlap == api.OverlapAllow
		if n := len(old.Schedule.AllOpen()); beside && n >= api.MaxOpenRuns {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"service %s has %d runs that have not ended, which is the limit: wait for one, or start it over with 'shoal service restart %s'", name, n, name))
		}
		for t := range tx.Tasks.By(store.ByService, old.ID) {
			if !beside && specs.InRun(old, t) && scheduler.Wanted(t) && !api.Terminal(t.Status.State) {
				return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
					"service %s has been running since %s: wait for the run to finish, or start it over with 'shoal service restart %s'",
					name,
					formatScheduleTime(old.JobStatus.LastExecution),
					name,
				))
			}
		}
		s := api.Clone(old)
		orchestrator.StartRun(s, time.Time{}, c.Now())
		return tx.Put(s)
	})
}

// Runs returns the recent runs of a scheduled job, newest first.
func Runs(c *control.Control, ref string) ([]api.RunSummary, error) {
	v := c.Visible()
	s, err := control.FindService(v, ref)
	if err != nil {
		return nil, err
	}
	if s.Schedule == nil {
		return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"service %s has no schedule: 'shoal service ps %s' lists its tasks", s.Spec.Name, s.Spec.Name))
	}
	tasks := tasksOfRuns(v, s)
	out := []api.RunSummary{}
	for _, r := range slices.Backward(s.Schedule.Runs) {
		out = append(out, runSummary(c, v, r, tasks))
	}
	return out, nil
}

// tasksOfRuns returns the tasks of a job, grouped by run number.
func tasksOfRuns(v *store.View, s *api.Service) map[uint64][]*api.Task {
	tasks := map[uint64][]*api.Task{}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.Iteration != nil {
			tasks[*t.Iteration] = append(tasks[*t.Iteration], t)
		}
	}
	return tasks
}

func runSummary(c *control.Control, v *store.View, r api.Run, tasks map[uint64][]*api.Task) api.RunSummary {
	sum := api.RunSummary{Run: r}
	if r.Result == api.RunMissed {
		return sum
	}
	if r.Result == "" {
		sum = orchestrator.RunProgress(r, tasks[r.Iteration], v.Nodes.Get, c.Now())
	}
	for _, t := range tasks[r.Iteration] {
		sum.Tasks = append(sum.Tasks, t.ID)
	}
	return sum
}

// scheduleStatus reports a scheduled job as having a completed update, so that clients do not wait for the
// job's tasks. While a manually started run is in progress, the status has only a message and no state.
// scheduleStatus returns nil for services without a schedule.
func scheduleStatus(c *control.Control, v *store.View, s *api.Service) (*swarm.UpdateStatus, *api.Reason) {
	if s.Schedule == nil || s.Settings().Stopped {
		return nil, nil
	}
	text, reason := scheduleNote(c, v, s)
	st := &swarm.UpdateStatus{Message: text}
	if run := s.Schedule.Open(); run == nil || !run.Due.IsZero() || run.Revision != s.Revision {
		at := s.Schedule.Until
		st.State, st.StartedAt, st.CompletedAt = swarm.UpdateStateCompleted, &at, &at
	}
	return st, &reason
}

// scheduleNote describes when the next run of a scheduled job is due, followed by the progress of unfinished
// runs or the result of the last run.
func scheduleNote(c *control.Control, v *store.View, s *api.Service) (string, api.Reason) {
	var parts []string
	reason := api.Reason{Code: api.ReasonScheduled, Run: &api.RunStatus{}}
	if next := orchestrator.NextRun(s); !next.IsZero() {
		parts = append(parts, "next run at "+formatScheduleTime(next))
		reason.Run.Next, reason.Run.Zone = next, next.Format("MST")
	} else if !orchestrator.Scheduled(&s.Spec) {
		parts = append(parts, "no schedule")
		reason.Code = api.ReasonNoSchedule
	}
	describe := func(latest api.RunSummary) {
		parts = append(parts, describeRun(latest))
		reason.Run.State, reason.Run.Result = latest.State, latest.Result
	}
	runs := s.Schedule.Runs
	if open := s.Schedule.AllOpen(); len(open) > 0 {
		if len(open) > 1 {
			parts = append(parts, fmt.Sprintf("%d runs at once", len(open)))
		}
		describe(runSummary(c, v, *open[len(open)-1], tasksOfRuns(v, s)))
	} else if len(runs) > 0 {
		describe(api.RunSummary{Run: runs[len(runs)-1]})
	}
	return strings.Join(parts, "; "), reason
}

func describeRun(r api.RunSummary) string {
	var text string
	switch {
	case r.State == api.RunRetrying:
		text = fmt.Sprintf(
			"%d failed since %s, next attempt at %s",
			r.Failures,
			formatScheduleTime(r.StartedAt),
			formatScheduleTime(r.RetryAt.UTC().Truncate(time.Second)),
		)
	case r.Result == "":
		text = fmt.Sprintf("%s since %s", r.State, formatScheduleTime(r.StartedAt))
		if r.Failures > 0 {
			text += fmt.Sprintf(", %d failed", r.Failures)
		}
	case r.Result == api.RunMissed:
		text = "missed the run at " + formatScheduleTime(r.Due)
	default:
		text = fmt.Sprintf("last run %s after %s", r.Result, r.EndedAt.Sub(r.StartedAt).Round(time.Second))
	}
	for _, more := range []string{r.Err, r.Warning} {
		if more != "" {
			text += ": " + more
		}
	}
	if r.Skipped > 0 && r.Result != api.RunMissed {
		text += fmt.Sprintf(" (%d due meanwhile skipped)", r.Skipped)
	}
	return text
}

// formatScheduleTime formats the time of a scheduled run. Such times are always whole seconds, and usually whole minutes.
func formatScheduleTime(t time.Time) string { return t.Format("2006-01-02 15:04:05 MST") }
