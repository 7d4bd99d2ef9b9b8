package stack

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/progress"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// serviceRows turns the events of a deployment into one row for each service. It does no I/O.
type serviceRows struct {
	stack string
	rows  []*serviceRow
	// isReverting is set once the cluster has begun to roll back a failed or canceled deployment.
	isReverting bool
}

type serviceRow struct {
	progress.Row
	// outcome is the state of the row once the service has converged. It is empty if the deployment does not change the service.
	outcome string
	// hasFailed stays set during a rollback, so that the row still shows which service was the cause.
	hasFailed bool
}

const rolledBack = "rolled back"

var outcomes = map[planner.Verb]string{
	planner.VerbCreate: "created", planner.VerbUpdate: "updated", planner.VerbRestore: rolledBack, planner.VerbRemove: "removed",
}

func (s *serviceRows) shortName(service string) string {
	return strings.TrimPrefix(service, s.stack+"_")
}

func (s *serviceRows) row(service string) *serviceRow {
	name := s.shortName(service)
	if i := slices.IndexFunc(s.rows, func(r *serviceRow) bool { return r.Name == name }); i >= 0 {
		return s.rows[i]
	}
	r := &serviceRow{Row: progress.Row{Name: name, State: "waiting"}}
	s.rows = append(s.rows, r)
	return r
}

// plan adds the rows for the services that the steps change.
func (s *serviceRows) plan(steps []api.PlannedStep) {
	for _, step := range steps {
		if outcome := outcomes[planner.Verb(step.Verb)]; step.Kind == api.KindService && outcome != "" {
			s.row(step.Name).outcome = outcome
		}
	}
}

// update reports whether the rows represent an event, so that it needs no line of its own.
func (s *serviceRows) update(e events.Entry, now time.Time) bool {
	switch e.Type {
	case api.EventWriting:
		if e.Kind == api.KindService {
			s.write(e.Name, planner.Verb(e.Verb), now)
		}
	case api.EventWaiting:
		if r := s.row(e.Name); r.Stage == progress.Waiting {
			r.State = "waiting for " + s.shortName(e.Dependency.Service)
		}
	case api.EventProgress:
		for _, state := range e.Progress.States {
			s.observe(state, now)
		}
	case api.EventUnchanged, api.EventFileUpdated:
	case api.EventJobKept: // Each rollback of a project with a migration has this event, so it gets no warning.
		s.row(e.Name).outcome = rolledBack + ", and not run again"
	case api.EventReverting:
		s.revert(now)
	case api.EventStopping:
		s.stop(e, now)
	default:
		return false
	}
	return true
}

func (s *serviceRows) revert(now time.Time) {
	s.isReverting = true
	for _, r := range s.rows {
		if r.Stage == progress.Waiting && r.outcome != "" {
			r.Set(progress.Undone, "skipped", now)
		}
	}
}

func (s *serviceRows) stop(e events.Entry, now time.Time) {
	r := s.row(e.Name)
	if e.Detail != "" {
		r.outcome = "stopped"
		s.complete(r, now)
		return
	}
	r.outcome = cmp.Or(r.outcome, "restarted")
	r.Set(progress.Working, "stopped while the data is replaced", now)
}

func (s *serviceRows) write(service string, verb planner.Verb, now time.Time) {
	r := s.row(service)
	switch {
	case verb == planner.VerbRemove:
		r.outcome = outcomes[verb]
		s.complete(r, now)
	case s.isReverting:
		r.outcome = rolledBack
		r.Set(progress.Working, "rolling back", now)
	case verb != planner.VerbResend:
		r.outcome = cmp.Or(outcomes[verb], "updated")
		r.Set(progress.Working, "starting", now)
	}
}

func (s *serviceRows) observe(p api.ServiceProgress, now time.Time) {
	r := s.row(p.Name)
	if s.isReverting && r.Stage != progress.Working {
		return // The rollback has not changed this service.
	}
	switch p.Result {
	case api.ReleaseSucceeded:
		r.hasFailed = r.hasFailed && s.isReverting
		s.complete(r, now)
	case api.ReleaseRolledBack:
		r.hasFailed, r.outcome = true, rolledBack
		s.complete(r, now)
	case "":
		state := cmp.Or(p.State, "starting")
		if s.isReverting || p.IsRollingBack {
			state = "rolling back, " + state
		}
		r.Set(progress.Working, state+taskDetail(p), now)
	default:
		r.hasFailed = true
		r.Set(progress.Failed, string(p.Result), now)
	}
}

func (s *serviceRows) complete(r *serviceRow, now time.Time) {
	switch {
	case r.hasFailed:
		r.Set(progress.Failed, "failed, "+r.outcome, now)
	case s.isReverting:
		r.Set(progress.Undone, r.outcome, now)
	default:
		r.Set(progress.Done, r.outcome, now)
	}
}

// taskDetail says why a service is not ready yet: the error of a task, or else its state, or else the note of the update.
func taskDetail(p api.ServiceProgress) string {
	switch {
	case p.Task != nil && p.Task.Err != "":
		return ": " + strings.Join(strings.Fields(p.Task.Err), " ")
	case p.Task != nil:
		return ", one is " + p.Task.State
	case p.Note != "":
		return ": " + p.Note
	}
	return ""
}

// end gives the rows their last state, after the deployment has ended.
func (s *serviceRows) end(hasSucceeded bool, now time.Time) {
	for _, r := range s.rows {
		switch {
		case r.Stage != progress.Waiting && r.Stage != progress.Working:
		case hasSucceeded:
			s.complete(r, now)
		case r.Stage == progress.Waiting:
			r.Set(progress.Undone, "skipped", now)
		default:
			r.Set(progress.Undone, "not finished", now)
		}
	}
}

// visible returns the rows of the changed services. An unchanged service has a row only while it holds up the deployment.
func (s *serviceRows) visible() (rows []progress.Row) {
	for _, r := range s.rows {
		if r.outcome != "" || r.Stage == progress.Working || r.Stage == progress.Failed {
			rows = append(rows, r.Row)
		}
	}
	return rows
}
