package health

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// defaultMonitor is how long tasks must run to count as stable, unless the service sets its own monitoring period.
const defaultMonitor = 5 * time.Second

// Watch tracks the progress of one service until the service has converged.
type Watch struct {
	name      string
	rollout   string    // the ID of the rollout to wait for, or "" for whichever is the current one
	since     time.Time // the time since which all slots have been running or complete, or zero
	rollback  bool
	updating  bool   // true once the update was seen in progress, so a completed status cannot belong to an earlier update
	unstable  string // describes what went wrong while verifying that the tasks are stable; empty if nothing did
	completed bool   // true if the service is done and there is no need to verify that its tasks are stable
	ran       bool   // true if a job run was seen in progress
	lostAt    time.Time
	refusedAt time.Time // the time since which the tasks have refused the connections of a route, or zero
}

// lostAfter is how long to wait before giving up when tasks are missing and no task is starting. The managers
// need a moment to create or replace a task.
const lostAfter = 3 * time.Second

// WatchRollout returns a Watch for one service. name is the service name as the user typed it. The result is that of the
// rollout with the given ID, even if a newer one has begun by the next observation. The ID may be "".
func WatchRollout(name, id string) *Watch { return &Watch{name: name, rollout: id} }

// WatchUpdate is like WatchRollout, for a caller who knows that the service's last update is the one to wait for, even if
// that update has already completed.
func WatchUpdate(name string) *Watch { return &Watch{name: name, updating: true} }

// Own returns an observation as the Watch evaluates it; see Observation.Of.
func (w *Watch) Own(o Observation) Observation { return o.Of(w.rollout) }

// Converged reports whether all tasks were running or complete at the last observation.
func (w *Watch) Converged() bool { return !w.since.IsZero() || w.completed }

// GivesUpAt returns when the Watch ends if the next observations are like the last one: tasks are missing, or refuse
// connections. It returns the zero time if there is no such problem, or if its time has passed.
func (w *Watch) GivesUpAt(now time.Time) (at time.Time) {
	for _, since := range []time.Time{w.lostAt, w.refusedAt} {
		end := since.Add(lostAfter)
		if end.After(now) && (at.IsZero() || end.Before(at)) {
			at = end
		}
	}
	return at
}

// RolledBack reports whether the last update was rolled back, or is being rolled back.
func (w *Watch) RolledBack() bool { return w.rollback }

// Observe returns the progress display (Frame) for the current state of a service. done is true if there is
// nothing left to wait for. err is set if the service did not reach the requested state.
func (w *Watch) Observe(o Observation, now time.Time) (f Frame, done bool, err error) {
	o = w.Own(o)
	w.updating = w.updating || wasRolledBack(o.Rollouts, w.rollout)
	f, done, err = w.observe(o, now)
	// A rollback is a success only for a caller who has requested it, and so has never seen an update.
	u := o.Update()
	undone := u.Reason.Code == api.ReasonTaskFailed || w.updating && u.Reason.Code != api.ReasonCanaryEnded
	if done && err == nil && u.Rollback() && undone {
		f.Verify = fmt.Sprintf("Service %s rolled back", w.name)
		err = RolledBackError{Service: w.name, Message: u.Message}
	}
	return f, done, err
}

// RunsAllTasks reports whether all tasks that a service should have are running, or have completed as they are meant to.
func RunsAllTasks(o Observation) bool { return new(Watch).frame(o).met }

// RolledBackError means that a service has converged, but with its previous spec.
type RolledBackError struct {
	Service string
	Message string // Message is the status message of the update.
}

// Error implements error.
func (e RolledBackError) Error() string {
	return fmt.Sprintf("service %s runs its previous spec again: %s", e.Service, e.Message)
}

func (w *Watch) observe(o Observation, now time.Time) (f Frame, done bool, err error) {
	f = w.frame(o)
	u, allRunning := o.Update(), f.met
	if Scheduled(o.Service) {
		return w.scheduled(f, u)
	}
	w.ran = f.Job
	switch {
	case u.BeforeRuns():
		w.since = time.Time{}
		return frameWith(u.Message), false, nil
	case u.BeforeFailed():
		return frameWith(api.BeforeLabel + " failed"), true, w.beforeFailed(u)
	case u.Paused():
		return f, true, pausedError(u)
	case o.past:
		w.completed, w.rollback = true, u.Rollback()
		return Frame{Verify: fmt.Sprintf("Service %s converged, and has been changed again since", w.name)}, true, nil
	}

	outcome, _ := u.Split() // The cause of a rollback is in the error.
	switch u.State {
	case swarm.UpdateStateRollbackStarted:
		w.rollback = true
		f.Note = "rollback: " + outcome
		// During a rollback, running tasks do not mean that the service has converged.
		allRunning = allRunning && u.CompletedAt != nil
	case swarm.UpdateStateRollbackCompleted:
		w.rollback = true
		f.Note = "rollback: " + outcome
	case swarm.UpdateStateUpdating:
		w.updating = true
		// A global service has not converged during an update, because nodes that the update has not reached
		// yet have no task to count.
		allRunning = allRunning && o.Service.Spec.Mode.Global == nil
	case swarm.UpdateStateCompleted:
		if w.updating && !stopped(o.Service) && !allRunning && !f.none && w.since.IsZero() {
			// An update that continued despite failures is marked as complete. Do not wait for its failed
			// tasks, because they may never run.
			if !u.CompletedWithFailures() {
				// Tasks that the update did not replace, such as additional replicas, may still be starting.
				f.Verify = fmt.Sprintf("Service %s updated, not all of its tasks are running", w.name)
				return f, true, nil
			}
			if u.Reason.Code == api.ReasonServiceStarted {
				return f, true, errors.New(u.Message)
			}
			return f, true, fmt.Errorf("service updated, but not all of its tasks are running: %s", u.Message)
		}
	}

	if f.lost == 0 && !f.none {
		w.lostAt = time.Time{}
	} else if w.lostAt.IsZero() {
		w.lostAt = now
	}
	// An update or rollback that is in progress reports its own result.
	lost := !w.lostAt.IsZero() && now.Sub(w.lostAt) >= lostAfter && !u.InProgress()
	switch {
	case stopped(o.Service):
		// A deployment that leaves a stopped service unchanged has no update to wait for.
		isLive := func(t swarm.Task) bool { return !api.Terminal(t.Status.State) }
		if u.State == swarm.UpdateStateCompleted || u.State == "" && !slices.ContainsFunc(o.Tasks, isLive) {
			w.completed = true
			f.Verify = fmt.Sprintf("Service %s stopped", w.name)
			return f, true, nil
		}
		return f, false, nil
	case f.none && lost:
		w.completed = true
		f.setState("0 out of 0 tasks")
		f.Verify = fmt.Sprintf("No node is currently eligible to run a task of %s; see 'shoal service explain %s'", w.name, w.name)
		return f, true, nil
	case f.Job && f.lost > 0 && lost:
		return f, true, fmt.Errorf("job failed: %d of its tasks failed and will not be retried", f.lost)
	case f.Job && allRunning:
		w.completed = true
		f.Verify = "job complete"
		return f, true, nil
	case f.Job:
		return f, false, nil
	case f.lost > 0 && lost:
		return f, true, fmt.Errorf("%d of the service's tasks exited and will not be restarted: %s", f.lost, f.why)
	case allRunning && o.Routes != nil && o.Routes.Reason.Code != api.ReasonRouteErrors:
		return w.closedRoute(f, o, now)
	case !allRunning && !w.since.IsZero():
		w.since, w.unstable = time.Time{}, "Detected task failure"
		if f.again {
			w.unstable = "A task completed and will be restarted"
		}
	case allRunning && w.since.IsZero():
		w.since, w.unstable = now, ""
	}

	if o.Routes != nil && f.Note == "" {
		f.Note = o.Routes.Message
	}
	switch remaining := w.monitor(o.Service) - now.Sub(w.since); {
	case w.unstable != "":
		f.Verify = w.unstable
	case w.since.IsZero():
	case remaining <= 0 && u.InProgress() && hasRoutes(o.Service):
		f.Verify = "Checking that the routes serve" // The managers may still fail the update.
	case remaining <= 0 && u.InProgress():
		f.Verify = "Waiting for the update to complete" // An old task may still serve, or a new port may be closed.
	case remaining <= 0:
		f.Verify = fmt.Sprintf("Service %s converged", w.name)
		return f, true, nil
	default:
		f.Verify = "Waiting"
		f.Remaining = time.Duration(math.Ceil(remaining.Seconds())) * time.Second
		f.VerifiedAt = now.Add(remaining)
	}
	return f, false, nil
}

// closedRoute is the result of Observe for a service whose tasks run, but do not accept the connections of a route.
func (w *Watch) closedRoute(f Frame, o Observation, now time.Time) (Frame, bool, error) {
	w.since, w.unstable = time.Time{}, ""
	// An update that is in progress reports its own result, and one may be about to start.
	refused := o.Routes.Reason.Code == api.ReasonRouteRefused && !o.Update().InProgress()
	w.refusedAt = Since(w.refusedAt, refused, now)
	if refused && now.Sub(w.refusedAt) >= lostAfter {
		return f, true, errors.New(o.Routes.Message)
	}
	if f.Note == "" {
		f.Note = o.Routes.Message
	}
	return f, false, nil
}

func hasRoutes(s swarm.Service) bool {
	return api.OnIngress(s.Spec.Labels) || api.TraefikRoutes(s.Spec.Labels)
}

// pausedError returns Docker's error for an update or rollback that is paused.
func pausedError(u Update) error {
	if !u.Rollback() {
		return fmt.Errorf("service update paused: %s", u.Message)
	}
	return fmt.Errorf("service rollback paused: %s", u.Message)
}

// beforeFailed returns the error for an update whose pre-update command has failed.
func (w *Watch) beforeFailed(u Update) error {
	w.rollback = !u.BeforeStuck()
	if w.rollback {
		return fmt.Errorf("%s failed, so the service was rolled back to its previous spec: %s", api.BeforeLabel, u.Reason.Cause)
	}
	const text = "%s failed, so no task will be updated to the new spec until you retry with 'shoal service update %s': %s"
	return fmt.Errorf(text, api.BeforeLabel, w.name, u.Reason.Cause)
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
