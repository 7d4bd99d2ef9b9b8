package stack

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/progress"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/health"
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

var outcomes = map[deploy.Verb]string{
	deploy.VerbCreate: "created", deploy.VerbUpdate: "updated", deploy.VerbRestore: rolledBack, deploy.VerbRemove: "removed",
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

// plan adds the rows for the services that the operations change.
func (s *serviceRows) plan(operations []deploy.Operation) {
	for _, op := range operations {
		if op.Kind == api.KindService && outcomes[op.Verb] != "" {
			s.row(op.Name).outcome = outcomes[op.Verb]
		}
	}
}

// update reports whether the rows represent an event, so that it needs no line of its own.
func (s *serviceRows) update(event deploy.Event, now time.Time) bool {
	switch e := event.(type) {
	case deploy.Writing:
		if e.Operation.Kind == api.KindService {
			s.write(e.Operation, now)
		}
	case deploy.Waiting:
		if r := s.row(e.Service); r.Stage == progress.Waiting {
			r.State = "waiting for " + s.shortName(e.Dependency)
		}
	case deploy.Progress:
		for _, line := range e.Frame.Overall {
			service, state, _ := strings.Cut(line, " ")
			s.observe(service, strings.TrimSpace(state), e.Frame, now)
		}
	case deploy.ServiceUnchanged:
	case deploy.Warning:
		// Each rollback of a project with a migration has this warning, so it is no news.
		job, _, isKept := strings.Cut(strings.TrimPrefix(e.Text, "job "), " does not run again, ")
		if isKept {
			s.row(job).outcome = rolledBack + ", and not run again"
		}
		return isKept
	case deploy.Notice:
		return s.notice(e.Text, now)
	default:
		return false
	}
	return true
}

// notice handles the steps that the leader reports only as text. Any other text gets a line of its own.
func (s *serviceRows) notice(text string, now time.Time) bool {
	if strings.HasPrefix(text, "Rolling back stack ") {
		s.isReverting = true
		for _, r := range s.rows {
			if r.Stage == progress.Waiting && r.outcome != "" {
				r.Set(progress.Undone, "skipped", now)
			}
		}
		return true
	}
	service, isStopping := strings.CutPrefix(text, "Stopping service ")
	if isStopping {
		r := s.row(service)
		r.outcome = cmp.Or(r.outcome, "restarted")
		r.Set(progress.Working, "stopped while the data is replaced", now)
	}
	return isStopping
}

func (s *serviceRows) write(op deploy.Operation, now time.Time) {
	r := s.row(op.Name)
	switch {
	case strings.HasPrefix(deploy.Writing{Operation: op}.String(), "Stopping "):
		r.outcome = "stopped"
		s.complete(r, now)
	case op.Verb == deploy.VerbRemove:
		r.outcome = outcomes[op.Verb]
		s.complete(r, now)
	case s.isReverting:
		r.outcome = rolledBack
		r.Set(progress.Working, "rolling back", now)
	case op.Verb != deploy.VerbResend:
		r.outcome = cmp.Or(outcomes[op.Verb], "updated")
		r.Set(progress.Working, "starting", now)
	}
}

// observe takes the state of a service from a line of decide.Frame.
func (s *serviceRows) observe(service, state string, frame health.Frame, now time.Time) {
	r := s.row(service)
	if s.isReverting && r.Stage != progress.Working {
		return // The rollback has not changed this service.
	}
	switch state {
	case "converged":
		r.hasFailed = r.hasFailed && s.isReverting
		s.complete(r, now)
	case rolledBack:
		r.hasFailed, r.outcome = true, rolledBack
		s.complete(r, now)
	case "failed", string(api.ReleaseUnplaceable):
		r.hasFailed = true
		r.Set(progress.Failed, state, now)
	default:
		state = cmp.Or(strings.TrimPrefix(state, "job progress: "), "starting")
		if s.isReverting || strings.Contains(frame.Note, service+": rolling back") {
			state = "rolling back, " + state
		}
		r.Set(progress.Working, state+taskDetail(service, frame), now)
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
func taskDetail(service string, frame health.Frame) (detail string) {
	for _, slot := range frame.Slots {
		switch {
		case !strings.HasPrefix(slot.Label, service+" "):
		case slot.Err != "":
			return ": " + strings.Join(strings.Fields(slot.Err), " ")
		case detail == "":
			detail = ", one is " + slot.State
		}
	}
	_, note, _ := strings.Cut("; "+frame.Note, "; "+service+": ")
	note, _, _ = strings.Cut(note, "; ")
	if detail == "" && note != "" && note != "rolling back" {
		return ": " + note
	}
	return detail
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
