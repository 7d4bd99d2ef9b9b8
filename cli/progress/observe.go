// Package progress shows the progress of a service while it converges. Watch turns observations into frames, and frames
// become lines for a terminal or a log. Only Display, Drain and Rotation do I/O: they write.
package progress

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// Observation is the state of a service at one moment.
type Observation struct {
	Service swarm.Service
	// Tasks are those of the service's current spec.
	Tasks []swarm.Task
	// Down has the nodes that are down: the last reported state of their tasks is outdated.
	Down map[string]bool
}

// defaultMonitor is how long tasks must run to count as stable, unless the service sets it.
const defaultMonitor = 5 * time.Second

// Watch follows one service until it has converged.
type Watch struct {
	name      string
	since     time.Time // when all slots were first running or complete, or zero
	rollback  bool
	updating  bool   // the update was seen in progress, so its completion is not an earlier one's
	unstable  string // what happened during verification, or ""
	completed bool   // there is nothing to verify
	ran       bool   // a run of a job was seen in progress
	lostAt    time.Time
}

// lostAfter is how long tasks may be missing with none starting before no more are expected: the managers need a moment
// to create or replace a task.
const lostAfter = 3 * time.Second

// NewWatch returns a Watch for one service, with the name that the user gave.
func NewWatch(name string) *Watch { return &Watch{name: name} }

// Converged reports whether all tasks were running or complete at the last observation.
func (w *Watch) Converged() bool { return !w.since.IsZero() || w.completed }

// RolledBack reports whether the last update was rolled back, or is being rolled back.
func (w *Watch) RolledBack() bool { return w.rollback }

// Observe returns the frame for an observation. done reports that there is nothing left to wait for; err is set if the
// service did not reach the requested state.
func (w *Watch) Observe(o Observation, now time.Time) (f Frame, done bool, err error) {
	f = w.frame(o)
	allRunning := f.met
	if Scheduled(o.Service) {
		return w.scheduled(f, o.Service.UpdateStatus)
	}
	w.ran = f.job
	if api.BeforeRuns(o.Service.UpdateStatus) {
		w.since = time.Time{}
		return Frame{Overall: []string{"overall progress: " + o.Service.UpdateStatus.Message}}, false, nil
	}
	if task, why := api.BeforeFailure(o.Service.UpdateStatus); task != "" {
		return Frame{Overall: []string{"overall progress: " + api.BeforeLabel + " failed"}}, true, w.beforeFailed(o.Service.UpdateStatus, why)
	}

	if u := o.Service.UpdateStatus; u != nil {
		switch u.State {
		case swarm.UpdateStatePaused:
			return f, true, fmt.Errorf("service update paused: %s\nsee 'shoal service logs %s'; go on with 'shoal service update', or back with 'shoal service rollback %s'", u.Message, w.name, w.name)
		case swarm.UpdateStateRollbackPaused:
			return f, true, fmt.Errorf("service rollback paused: %s", u.Message)
		case swarm.UpdateStateRollbackStarted:
			w.rollback = true
			f.Note = "rollback: " + u.Message
			// During a rollback, running tasks do not mean that the service has converged.
			allRunning = allRunning && u.CompletedAt != nil
		case swarm.UpdateStateRollbackCompleted:
			w.rollback = true
			f.Note = "rollback: " + u.Message
		case swarm.UpdateStateUpdating:
			w.updating = true
			// Nodes that the update has not reached have no task to count.
			allRunning = allRunning && o.Service.Spec.Mode.Global == nil
		case swarm.UpdateStateCompleted:
			if w.updating && !stopped(o.Service) && !allRunning && !f.none && w.since.IsZero() {
				// If the update continued despite failures, it is complete, but waiting for the failed tasks may take forever.
				if !strings.Contains(u.Message, " with failures ") {
					// Tasks that it did not replace, such as additional replicas, may still be starting.
					f.Verify = fmt.Sprintf("Service %s updated, not all of its tasks are running", w.name)
					return f, true, nil
				}
				return f, true, fmt.Errorf("service updated, but not all of its tasks are running: %s\nsee 'shoal service ps %s'; back with 'shoal service rollback %s'", u.Message, w.name, w.name)
			}
		}
	}

	if f.lost == 0 && !f.none {
		w.lostAt = time.Time{}
	} else if w.lostAt.IsZero() {
		w.lostAt = now
	}
	lost := !w.lostAt.IsZero() && now.Sub(w.lostAt) >= lostAfter && !w.atWork(o)
	switch {
	case stopped(o.Service):
		if u := o.Service.UpdateStatus; u != nil && u.State == swarm.UpdateStateCompleted {
			w.completed = true
			f.Verify = fmt.Sprintf("Service %s stopped", w.name)
			return f, true, nil
		}
		return f, false, nil
	case f.none && lost:
		w.completed = true
		f.Overall = []string{"overall progress: 0 out of 0 tasks"}
		f.Verify = fmt.Sprintf("No node may run a task of %s now; see 'shoal service explain %s'", w.name, w.name)
		return f, true, nil
	case f.job && f.lost > 0 && lost:
		return f, true, fmt.Errorf("job failed: %d of its tasks may not be tried again", f.lost)
	case f.job && allRunning:
		w.completed = true
		f.Verify = "job complete"
		return f, true, nil
	case f.job:
		return f, false, nil
	case f.lost > 0 && lost:
		return f, true, fmt.Errorf("%d of the tasks ended and may not be tried again: %s", f.lost, f.why)
	case !allRunning && !w.since.IsZero():
		w.since, w.unstable = time.Time{}, "Detected task failure"
		if f.again {
			w.unstable = "A task completed, and is to be started again"
		}
	case allRunning && w.since.IsZero():
		w.since, w.unstable = now, ""
	}

	switch remaining := w.monitor(o.Service) - now.Sub(w.since); {
	case w.unstable != "":
		f.Verify = w.unstable
	case w.since.IsZero():
	case remaining <= 0:
		f.Verify = fmt.Sprintf("Service %s converged", w.name)
		return f, true, nil
	default:
		f.Verify = "Waiting"
		f.Remaining = time.Duration(math.Ceil(remaining.Seconds())) * time.Second
	}
	return f, false, nil
}

// beforeFailed returns the error of an update whose command has failed.
func (w *Watch) beforeFailed(u *swarm.UpdateStatus, why string) error {
	if w.rollback = !api.BeforeStuck(u); w.rollback {
		return fmt.Errorf("%s failed, and the service has its earlier spec again: %s", api.BeforeLabel, why)
	}
	return fmt.Errorf("%s failed, and no task gets this spec until 'shoal service update %s' has tried it again: %s", api.BeforeLabel, w.name, why)
}

// atWork reports whether an update or rollback is in progress, which reports its own result.
func (w *Watch) atWork(o Observation) bool {
	u := o.Service.UpdateStatus
	return u != nil && (u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted)
}

func (w *Watch) monitor(s swarm.Service) time.Duration {
	config := s.Spec.UpdateConfig
	if w.rollback {
		config = s.Spec.RollbackConfig
	}
	if config != nil && config.Monitor != 0 {
		return config.Monitor
	}
	return defaultMonitor
}
