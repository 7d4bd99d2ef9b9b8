package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/compose"
	"shoal/service/health"
)

const (
	// pollInterval is short enough for a fluid display, and long enough not to load the managers.
	pollInterval = 100 * time.Millisecond
	// nodesInterval is how often the node list is polled during a deployment. It is longer than the interval
	// for services, because there may be many nodes and the only information needed is whether they are down.
	nodesInterval = 2 * time.Second
	// unreachableTimeout is how long the daemon may be unreachable, for example while it restarts.
	unreachableTimeout = 15 * time.Second
)

// waiter applies a stack's services, each after its dependencies, and follows their progress.
type waiter struct {
	*applier
	pending   []Operation
	followers []*follower
	// ended is the set of tasks that had already exited before the deployment started.
	ended     map[string]bool
	announced map[Waiting]bool
	// postponed holds the pruned services that are removed once all conditions in migrations are met.
	postponed  []Object
	migrations []compose.Dependency
	// takeovers are those of the plan. In the begun ones, the old service was told to stop.
	takeovers, begun []*takeover

	down     map[string]bool // down is the set of nodes that were down when the nodes were last polled (at downAt).
	downAt   time.Time
	answered time.Time // when the daemon last answered
	// rechecked is nil until the unchanged services are checked again after the changed ones. It then has those that ran.
	rechecked map[*follower]bool
	stalls    stallClock
	// logged has the IDs of the tasks whose output is in the deployment's log.
	logged map[string]bool
}

func (w *waiter) run(ctx context.Context) error {
	w.answered = time.Now()
	var deadline <-chan time.Time
	if w.Timeout > 0 {
		timer := time.NewTimer(w.Timeout)
		defer timer.Stop()
		deadline = timer.C
	}
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		if err := w.applyReady(ctx); err != nil {
			return err
		}
		isWritten := len(w.pending) == 0 && len(w.postponed) == 0
		if w.Detach && isWritten {
			return nil
		}
		w.releaseSubmitter(ctx, isWritten)
		if err := w.look(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		w.failSidecars()
		if err := w.removePostponed(ctx); err != nil {
			return err
		}
		w.emit(Progress{Frame: combine(w.followers)})
		if w.finished() && !w.recheck() {
			for _, f := range w.followers {
				if f.Result == health.Succeeded && f.Changed() {
					w.warn(TaskWarnings(ctx, w.cluster, swarm.Service{ID: f.id, Spec: f.service.Spec})...)
				}
			}
			w.awaitOldTasks(ctx)
			return w.report(ctx, false)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-deadline:
			return w.report(ctx, true)
		case <-poll.C:
		}
	}
}

// applyReady creates and updates the services whose dependencies are satisfied.
func (w *waiter) applyReady(ctx context.Context) error {
	for {
		i := slices.IndexFunc(w.pending, w.ready)
		if i < 0 {
			break
		}
		op := w.pending[i]
		w.pending = slices.Delete(w.pending, i, i+1)
		if err := w.stopReplaced(ctx, op); err != nil {
			return err
		}
		server := w.beginServerCheck(ctx, op)
		done, err := w.applyService(ctx, op)
		if err != nil {
			return err
		}
		f := newFollower(op.service, done, w.ended)
		f.server = server
		w.followers = append(w.followers, f)
	}
	for _, op := range w.pending {
		for _, d := range op.service.After {
			event := Waiting{Service: op.Name, Dependency: w.stack.Name + "_" + d.Key, Condition: d.Condition}
			// The order of two services is not worth a line of its own if one also waits for the command of the other.
			implied := d.Condition == compose.Applied && slices.Contains(op.service.After, compose.Dependency{Key: d.Key, Condition: prepared})
			if !w.announced[event] && !w.satisfied(d) && !implied {
				w.announced[event] = true
				w.emit(event)
			}
		}
	}
	return nil
}

func (w *waiter) ready(op Operation) bool {
	return !slices.ContainsFunc(op.service.After, func(d compose.Dependency) bool { return !w.satisfied(d) })
}

func (w *waiter) satisfied(d compose.Dependency) bool {
	i := slices.IndexFunc(w.followers, func(f *follower) bool { return f.service.Key == d.Key })
	return i >= 0 && w.followers[i].meets(d)
}

// look polls the state of the services that have not converged or failed yet.
func (w *waiter) look(ctx context.Context) error {
	if time.Since(w.downAt) >= nodesInterval {
		if down, err := DownNodes(ctx, w.docker); err == nil {
			w.down, w.downAt = down, time.Now()
		}
	}
	for _, f := range w.followers {
		if f.Done() {
			continue
		}
		seen, err := Observe(ctx, w.cluster, f.id)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case unreachable(err) && time.Since(w.answered) < unreachableTimeout:
			return nil
		case errdefs.IsNotFound(err):
			if err := w.followRemoved(ctx, f); err != nil {
				return err
			}
			continue
		case err != nil:
			return err
		}
		w.answered = time.Now()
		seen.Down = w.down
		f.Observe(seen, w.answered)
		w.checkServer(ctx, f, seen, w.answered)
		w.warn(f.checkNewData(w.stack, seen, w.ended)...)
		w.stalls.check(f, seen, w.answered)
		w.logMigrations(ctx, f, seen)
	}
	return nil
}

// finished reports whether there is nothing left to wait for: every deployed service has converged or failed,
// and all pending services depend on a failed service.
func (w *waiter) finished() bool {
	if slices.ContainsFunc(w.followers, func(f *follower) bool { return !f.Done() }) {
		return false
	}
	return !slices.ContainsFunc(w.pending, w.ready)
}

// recheck makes the deployment look at the unchanged services once more, because the update of another service may have
// broken them. It reports whether there is such a service.
func (w *waiter) recheck() (again bool) {
	if w.rechecked != nil || !slices.ContainsFunc(w.followers, (*follower).Changed) {
		return false
	}
	w.rechecked = map[*follower]bool{}
	for _, f := range w.followers {
		if !f.Changed() && f.Result == health.Succeeded && !api.Job(f.service.Spec.Mode) {
			f.Result, again = health.Pending, true
			w.rechecked[f] = true
		}
	}
	return again
}

func (w *waiter) waiting() []string {
	var names []string
	for _, op := range w.pending {
		names = append(names, op.Name)
	}
	return names
}

// combine merges the progress output of all services: one line for each service, followed by the tasks that
// are not running yet.
func combine(followers []*follower) health.Frame {
	var all health.Frame
	width := 0
	for _, f := range followers {
		width = max(width, len(f.service.Spec.Name))
	}
	for _, f := range followers {
		name := f.service.Spec.Name
		all.Overall = append(all.Overall, fmt.Sprintf("%-*s  %s", width, name, f.state()))
		if f.Done() {
			continue
		}
		if note := f.Frame.Note; note != "" {
			if f.RollingBack() {
				note = "rolling back" // The final report shows the reason for the rollback.
			}
			all.Note = strings.TrimPrefix(all.Note+"; "+name+": "+note, "; ")
		}
		for _, slot := range f.Frame.Slots {
			if slot.State != "running" && (slot.State != "" || slot.Err != "") {
				slot.Label = name + " " + slot.Label
				all.Slots = append(all.Slots, slot)
			}
		}
	}
	return all
}

// state returns the progress of the service in one line.
func (f *follower) state() string {
	switch {
	case f.Result == health.RolledBack:
		return "rolled back"
	case f.Result == health.Succeeded:
		return "converged"
	case f.Result == health.Unplaceable:
		return string(api.ReleaseUnplaceable)
	case f.Done():
		return "failed" // The final report has the reason.
	case len(f.Frame.Overall) == 0:
		return ""
	}
	state := strings.TrimPrefix(f.Frame.Overall[0], "overall progress: ")
	if f.Frame.Remaining > 0 {
		state += ", verifying that the tasks are stable"
	}
	return state
}

// followRemoved sets the result of a service that was removed while the deployment was waiting for it. That is the normal
// end of a canary.
func (w *waiter) followRemoved(ctx context.Context, f *follower) error {
	if isCanary(f.service) {
		stable, err := w.cluster.ServiceWithReason(ctx, f.service.Spec.Labels[api.CanaryOfLabel])
		if err == nil {
			f.canaryEnded(stable)
			return nil
		}
		if !errdefs.IsNotFound(err) {
			return err
		}
	}
	f.Result, f.Why = health.Failed, "it was removed during the deployment"
	return nil
}

// removePostponed removes the pruned services that were kept for the migrations, once all migrations have succeeded.
func (w *waiter) removePostponed(ctx context.Context) error {
	if len(w.postponed) == 0 || slices.ContainsFunc(w.migrations, func(d compose.Dependency) bool { return !w.satisfied(d) }) {
		return nil
	}
	objects := w.postponed
	w.postponed = nil
	return w.removeAll(ctx, objects)
}

// warnNotRemoved names the pruned services that still exist when the deployment ends.
func (w *waiter) warnNotRemoved() {
	why := "the deployment stopped before its migrations finished: deploy again to remove the service"
	if slices.ContainsFunc(w.migrations, w.hasFailed) {
		why = "a migration has not succeeded and the old version may need the service"
	}
	for _, o := range w.postponed {
		w.warn("service " + o.Name + " was not removed, because " + why)
	}
}
