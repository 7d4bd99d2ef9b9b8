package executor

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"time"

	"github.com/containerd/errdefs/pkg/errhttp"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
)

// eventLogger writes events into a deployment's log, without secrets.
type eventLogger struct {
	journal Journal
	secrets *redact.Redactor
	// last is the last progress that was logged.
	last api.DeploymentProgress
}

// redactorOf returns nil if there is nothing to redact.
func redactorOf(r api.Redaction) *redact.Redactor {
	if len(r.Values)+len(r.Parsed) == 0 {
		return nil
	}
	secrets := &redact.Redactor{}
	secrets.AddPublic(r.Public)
	secrets.Add(r.Values...)
	for _, value := range r.Parsed {
		secrets.AddParsed(value)
	}
	return secrets
}

func (d *execution) emit(event events.Entry) { d.logger.log(event) }

func (d *execution) warn(warnings ...string) {
	for _, text := range warnings {
		d.emit(events.Warning(text))
	}
}

// writing returns the event for the start of a step.
func writing(op planner.Operation) events.Entry {
	event := events.Writing(op.Verb, op.StackObject)
	event.Version = op.Version
	return event
}

func (l *eventLogger) log(event events.Entry) {
	event.Text = l.secrets.Text(event.Text)
	l.journal.Log(api.DeploymentEvent(event))
}

// logProgress logs the state of the services if it has changed.
func (l *eventLogger) logProgress(now api.DeploymentProgress) {
	now.Note = l.secrets.Text(now.Note)
	for i := range now.Tasks {
		now.Tasks[i].Err = l.secrets.Text(now.Tasks[i].Err)
	}
	for i, state := range now.States {
		now.States[i].Note = l.secrets.Text(state.Note)
		if state.Task != nil {
			state.Task.Err = l.secrets.Text(state.Task.Err)
		}
	}
	if reflect.DeepEqual(now, l.last) {
		return
	}
	if lines := health.Changes(events.FrameOf(&l.last), events.FrameOf(&now)); len(lines) > 0 {
		l.log(events.Entry{Type: api.EventTasks, Text: strings.Join(lines, "\n")})
	}
	l.last = now
	l.log(events.Entry{Type: api.EventProgress, Progress: &now})
}

// maxStoredError limits the total length of the texts in a stored error, which must fit into the log. maxErrorText
// limits each text, so that one long line of a task's output does not displace the rest.
const (
	maxStoredError = 24 << 10
	maxErrorText   = 8 << 10
)

// storedError returns the error of a deployment in the form that is stored and sent, or nil.
func (d *execution) storedError(err error) *api.DeploymentError {
	if err == nil {
		return nil
	}
	room := maxStoredError
	fit := func(text string) string {
		text = d.Decrypted.Error(errors.New(text)).Error()
		if limit := min(room, maxErrorText); len(text) > limit {
			text = strings.ToValidUTF8(text[:limit], "") + "..."
		}
		room = max(0, room-len(text))
		return text
	}
	report, isRollout := errors.AsType[*events.RolloutError](err)
	if !isRollout {
		return &api.DeploymentError{Message: fit(err.Error()), Status: errhttp.ToHTTP(err), Reason: api.ErrorReason(err)}
	}
	stored := &api.DeploymentError{Result: report.Result, Skipped: report.Skipped, Next: fit(report.Next)}
	for _, s := range report.Services {
		failed := api.FailedService{Name: s.Name, Result: s.Result, Reason: fit(s.Reason), Outcome: fit(s.Outcome)}
		if s.Task != nil {
			failed.TaskID = s.Task.ID
		}
		stored.Services = append(stored.Services, failed)
	}
	for i, s := range report.Services {
		if len(s.Details) > 0 && room > 0 {
			stored.Services[i].Details = strings.Split(fit(strings.Join(s.Details, "\n")), "\n")
		}
	}
	return stored
}

const (
	// maxLoggedMigrations limits the tasks whose output is logged, because a job can have thousands.
	maxLoggedMigrations = 20
	outputTimeout       = 5 * time.Second
)

// logMigrations adds the output of completed jobs and pre-update commands to the deployment's log. The output of a failed
// task is part of the deployment's error.
func (w *waiter) logMigrations(ctx context.Context, f *decide.Follower, o health.Observation) {
	if !f.Changed() {
		return
	}
	for _, t := range o.Tasks {
		isMigration := api.Job(o.Service.Spec.Mode) || t.Labels[api.OneOffLabel] == string(api.OneOffBefore)
		if !isMigration || t.Status.State != swarm.TaskStateComplete || w.ended[t.ID] || w.logged[t.ID] || len(w.logged) >= maxLoggedMigrations {
			continue
		}
		if w.logged == nil {
			w.logged = map[string]bool{}
		}
		w.logged[t.ID] = true
		limited, cancel := context.WithTimeout(ctx, outputTimeout)
		lines := observe.LastOutput(limited, w.cluster, t, observe.BeforeLines)
		cancel()
		if len(lines) > 0 {
			w.emit(events.Entry{Type: api.EventOutput, Text: "Output of " + f.Service.Spec.Name + ":\n" + strings.Join(lines, "\n")})
		}
	}
}
