package executor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
)

// waiter applies a stack's services, each after its dependencies, and follows their progress.
type waiter struct {
	*applier
	decide.Progress
	// operations has the operation of each step, by the service's name.
	operations map[string]planner.Operation
	// ended is the set of tasks that had already exited before the deployment started.
	ended     map[string]bool
	announced map[awaited]bool
	// postponed holds the pruned services that are removed once all conditions in migrations are met.
	postponed  []api.StackObject
	migrations []compose.Dependency
	// takeovers are those of the plan. In the begun ones, the old service was told to stop.
	takeovers, begun []*planner.Takeover
	// replaced is the result of replacedServices. withdrawals ends each announcement of an update, by the service's name.
	replaced    map[string]*swarm.ServiceSpec
	withdrawals map[string]func()

	stalls decide.StallClock
	// logged has the IDs of the tasks whose output is in the deployment's log.
	logged map[string]bool
}

func (a *applier) newWaiter(services []planner.Operation, ended map[string]bool) *waiter {
	w := &waiter{
		applier:    a,
		Progress:   decide.NewProgress(a.stack.Name, planner.Steps(services)),
		operations: map[string]planner.Operation{},
		ended:      ended,
		announced:  map[awaited]bool{},

		withdrawals: map[string]func(){},
	}
	for _, op := range services {
		w.operations[op.Name] = op
	}
	w.migrations = decide.Migrations(w.Pending)
	return w
}

// awaited is a dependency that a service waits for.
type awaited struct {
	service    string
	dependency api.Dependency
}

func (w *waiter) run(ctx context.Context) error {
	defer w.withdrawUpdates(func(string) bool { return true })
	w.announceUpdates(ctx)
	began, extension := time.Now(), time.Duration(0)
	for {
		if err := w.applyReady(ctx); err != nil {
			return err
		}
		isWritten := len(w.Pending) == 0 && len(w.postponed) == 0
		if w.Detach && isWritten {
			return nil
		}
		w.releaseSubmitter(ctx, isWritten)
		if err := w.look(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		if err := w.retryEarlyFailures(ctx); err != nil {
			return err
		}
		w.FailSidecars()
		w.withdrawUpdates(w.IsOver)
		if err := w.removePostponed(ctx); err != nil {
			return err
		}
		w.logger.logProgress(decide.ProgressOf(w.Followers, w.unfinished()))
		if w.Finished() {
			if w.Recheck() {
				continue
			}
			w.warnOfTasks(ctx)
			w.awaitOldTasks(ctx)
			return w.report(ctx, false)
		}
		if w.hasDefaultTimeout() && w.ChangesData() {
			extension = min(time.Since(began), decide.MaxDataWait)
		}
		if w.Timeout > 0 && time.Since(began) >= w.Timeout+extension {
			return w.report(ctx, true)
		}
		if w.HasNext() && ctx.Err() == nil {
			continue
		}
		if err := w.cluster.AwaitChange(ctx, w.longestWait()); err != nil {
			return err
		}
	}
}

// longestWait returns how long the waiter may wait for a change, so that it notices the end of each watch at once.
func (w *waiter) longestWait() time.Duration {
	limit := clockInterval
	for _, f := range w.Followers {
		if !f.Done() && f.Frame.Remaining > 0 {
			limit = min(limit, time.Until(f.Frame.VerifiedAt))
		}
	}
	return limit
}

// warnOfTasks reports the problems of the changed services that have succeeded.
func (w *waiter) warnOfTasks(ctx context.Context) {
	for _, f := range w.Followers {
		if f.Result != health.Succeeded || !f.Changed() {
			continue
		}
		w.warn(observe.TaskWarnings(ctx, w.cluster, swarm.Service{ID: f.ID, Spec: f.Service.Spec})...)
		if f.StillUnplaced > 0 {
			const text = "service %s still has no node for %d of its replicas: see 'shoal service explain %[1]s'"
			w.warn(fmt.Sprintf(text, f.Service.Spec.Name, f.StillUnplaced))
		}
	}
}

// applyReady creates and updates the services whose dependencies are satisfied.
func (w *waiter) applyReady(ctx context.Context) error {
	for {
		step, isReady := w.TakeNext()
		if !isReady {
			break
		}
		op := w.operations[step.Service.Spec.Name]
		if err := w.stopReplaced(ctx, op); err != nil {
			return err
		}
		done, err := w.applyService(ctx, op)
		if err != nil {
			return err
		}
		change := health.Change{Changed: done.changed, Rollout: done.rollout, Before: done.before, FailedBefore: w.ended}
		f := decide.NewFollower(step.Service, done.id, change)
		f.UnplacedBefore = w.start.Unplaced[done.id]
		if w.backup != nil {
			f.FollowRestore(w.migrations)
		}
		w.Followers = append(w.Followers, f)
	}
	for _, step := range w.Pending {
		for _, d := range step.Service.After {
			wait := awaited{step.Service.Spec.Name, api.Dependency{Service: w.stack.Name + "_" + d.Key, Condition: string(d.Condition)}}
			// The order of two services is not worth a line of its own if one also waits for the command of the other.
			implied := d.Condition == compose.Applied && slices.Contains(step.Service.After, compose.Dependency{Key: d.Key, Condition: decide.Prepared})
			if !w.announced[wait] && !w.Satisfied(d) && !implied {
				w.announced[wait] = true
				w.emit(events.Entry{Type: api.EventWaiting, Name: wait.service, Dependency: &wait.dependency})
			}
		}
	}
	return nil
}

// look reads the state of the services that have not converged or failed yet.
func (w *waiter) look(ctx context.Context) error {
	down := w.downNodes(ctx)
	for _, f := range w.Followers {
		if f.Done() {
			continue
		}
		seen, err := observe.Service(ctx, w.cluster, f.ID)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errdefs.IsNotFound(err):
			if err := w.followRemoved(ctx, f); err != nil {
				return err
			}
			continue
		case err != nil:
			return err
		}
		now := time.Now()
		seen.Down = down
		f.Observe(seen, now)
		w.warn(f.CheckNewData(w.stack, seen, w.ended)...)
		w.warn(f.CheckDataWork(seen)...)
		w.stalls.Check(f, seen, now)
		w.logMigrations(ctx, f, seen)
	}
	return nil
}

// followRemoved sets the result of a service that was removed while the deployment was waiting for it. That is the normal
// end of a canary.
func (w *waiter) followRemoved(ctx context.Context, f *decide.Follower) error {
	if planner.IsCanary(f.Service) {
		stable, err := w.cluster.ServiceWithReason(ctx, f.Service.Spec.Labels[api.CanaryOfLabel])
		if err == nil {
			f.CanaryEnded(stable)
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
	if len(w.postponed) == 0 || slices.ContainsFunc(w.migrations, func(d compose.Dependency) bool { return !w.Satisfied(d) }) {
		return nil
	}
	objects := w.postponed
	w.postponed = nil
	return w.prune(ctx, objects)
}

// warnNotRemoved names the pruned services that still exist when the deployment ends.
func (w *waiter) warnNotRemoved() {
	why := "the deployment stopped before its migrations finished: deploy again to remove the service"
	if slices.ContainsFunc(w.migrations, w.HasFailed) {
		why = "a migration has not succeeded and the old version may need the service"
	}
	for _, o := range w.postponed {
		w.warn("service " + o.Name + " was not removed, because " + why)
	}
}
