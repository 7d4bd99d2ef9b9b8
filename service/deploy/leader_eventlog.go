package deploy

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs/pkg/errhttp"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/health"
)

// The leader turns the events and the error of a deployment into entries of its log, and clients turn them back.

// eventLogger writes events into a deployment's log.
type eventLogger struct {
	journal Journal
	secrets *redact.Redactor
	frame   health.Frame // frame is the last one that was logged.
	// unfinished was logged with that frame.
	unfinished []string
}

func (l *eventLogger) log(event Event) {
	entry := api.DeploymentEvent{Type: api.EventNotice, Text: event.String()}
	switch e := event.(type) {
	case Progress:
		l.logProgress(e.Frame, e.unfinished)
		return
	case Warning:
		entry.Type, entry.Text = api.EventWarning, l.secrets.Text(e.Text)
	case Logged:
		entry.Type, entry.Text = api.EventOutput, l.secrets.Text(e.Text)
	case Writing:
		op := e.Operation
		entry.Type, entry.Verb, entry.Kind, entry.Name, entry.ID = api.EventWriting, string(op.Verb), op.Kind, op.Name, op.ID
	case ServiceUnchanged:
		entry.Type, entry.Name, entry.ID = api.EventUnchanged, e.Name, e.ID
	case FileUpdated:
		entry.Type, entry.Kind, entry.Name, entry.Version = api.EventFileUpdated, e.Kind, e.Name, e.Version
	case RemovalFailed:
		entry.Type, entry.Kind, entry.Name, entry.ID, entry.Detail = api.EventRemovalFailed, e.Object.Kind, e.Object.Name, e.Object.ID, e.Reason
	case Waiting:
		entry.Type, entry.Name = api.EventWaiting, e.Service
		entry.Dependency = &api.Dependency{Service: e.Dependency, Condition: string(e.Condition)}
	case Released:
		entry.Type, entry.Release = api.EventReleased, &e.Release
	}
	l.journal.Log(entry)
}

// maxLoggedTasks limits the tasks in a progress event, which must fit into the log.
const maxLoggedTasks = 100

func (l *eventLogger) logProgress(frame health.Frame, unfinished []string) {
	frame.Slots = frame.Slots[:min(len(frame.Slots), maxLoggedTasks)]
	isSame := slices.Equal(frame.Overall, l.frame.Overall) && slices.Equal(frame.Slots, l.frame.Slots) && frame.Note == l.frame.Note
	if isSame && slices.Equal(unfinished, l.unfinished) {
		return
	}
	if lines := health.Changes(l.frame, frame); len(lines) > 0 {
		l.journal.Log(api.DeploymentEvent{Type: api.EventTasks, Text: l.secrets.Text(strings.Join(lines, "\n"))})
	}
	l.frame, l.unfinished = frame, unfinished
	progress := &api.DeploymentProgress{Services: frame.Overall, Note: l.secrets.Text(frame.Note), Unfinished: unfinished}
	for _, s := range frame.Slots {
		progress.Tasks = append(progress.Tasks, api.TaskProgress{Label: s.Label, State: s.State, Step: s.Step, Err: l.secrets.Text(s.Err)})
	}
	l.journal.Log(api.DeploymentEvent{Type: api.EventProgress, Progress: progress})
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
	report, isRollout := errors.AsType[*RolloutError](err)
	if !isRollout {
		return &api.DeploymentError{Message: fit(err.Error()), Status: errhttp.ToHTTP(err), Reason: api.ErrorReason(err)}
	}
	stored := &api.DeploymentError{Result: report.Result, Skipped: report.Skipped, Next: fit(report.Next)}
	for _, s := range report.Services {
		failed := api.FailedService{Name: s.Name, Result: s.Result, Reason: fit(s.Reason), Outcome: fit(s.outcome)}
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
		lines := LastOutput(limited, w.docker, t, BeforeLines)
		cancel()
		if len(lines) > 0 {
			w.emit(Logged{Text: "Output of " + f.Service.Spec.Name + ":\n" + strings.Join(lines, "\n")})
		}
	}
}
