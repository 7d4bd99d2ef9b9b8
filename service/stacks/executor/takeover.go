package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// undoTimeout limits the time for reverting takeovers, which also happens after a deployment was interrupted.
const undoTimeout = 2 * time.Minute

// prepareTakeovers fails a deployment before its first write if a replacement has no node, or if its image cannot be pulled.
func (d *execution) prepareTakeovers(ctx context.Context, plan *planner.Plan) error {
	ctx, cancel := d.withTimeout(ctx)
	defer cancel()
	for _, t := range slices.Concat(plan.Takeovers(), plan.RemovedFirst) {
		result, why := d.prepareReplacement(ctx, plan, t)
		if why != "" {
			next := fmt.Sprintf("nothing was changed, and service %s keeps running: fix the cause, and deploy again", t.Old.Spec.Name)
			return takeoverFailure(t, result, why, next)
		}
	}
	return nil
}

func takeoverFailure(t *planner.Takeover, result api.ReleaseResult, why, next string) error {
	return &events.RolloutError{Result: result, Services: []events.ServiceFailure{{Name: t.Replacement().Name, Result: result, Reason: why}}, Next: next}
}

// prepareReplacement returns the reason why the replacement in a takeover cannot start, or "".
func (d *execution) prepareReplacement(ctx context.Context, plan *planner.Plan, t *planner.Takeover) (_ api.ReleaseResult, why string) {
	tasks, err := d.cluster.TasksWithReasons(ctx, filters.NewArgs(filters.Arg("service", t.Old.ID)))
	runs := func(task api.TaskWithReason) bool { return task.Status.State == swarm.TaskStateRunning }
	if err == nil && !slices.ContainsFunc(tasks, runs) {
		return "", "" // The deployment stops nothing that works.
	}
	op := t.Replacement()
	for _, c := range plan.Changes {
		if v := c.Preview; c.Name == op.Name && v != nil && v.Waiting > 0 && len(v.Nodes) == 0 {
			return api.ReleaseUnplaceable, v.Why
		}
	}
	image := op.Service.Spec.TaskTemplate.ContainerSpec.Image
	if image == t.Old.Spec.TaskTemplate.ContainerSpec.Image {
		return "", ""
	}
	// An error says nothing about the image. Neither does a pull without the new credentials.
	pulled, _ := d.pull(ctx, t.Old.ID, image)
	switch {
	case ctx.Err() != nil:
		return api.ReleaseTimedOut, "the pull of image " + image + " has not finished"
	case op.Auth.Reveal() != "" || plan.Release != 0:
		return "", ""
	}
	return api.ReleaseFailed, pulled.Error
}

// stopReplaced stops the services whose data an operation takes over, and waits until their tasks have exited.
func (w *waiter) stopReplaced(ctx context.Context, op planner.Operation) error {
	for _, t := range w.takeovers {
		if !t.Involves(op.Name) || slices.Contains(w.begun, t) {
			continue
		}
		name := t.Old.Spec.Name
		w.begun = append(w.begun, t)
		w.emit(events.Entry{Type: api.EventStopping, Name: name, Detail: t.Replacement().Name})
		err := w.editService(ctx, t.Old.ID, func(spec swarm.ServiceSpec) swarm.ServiceSpec {
			return planner.ReplacedSpec(spec, t.Replacement().Name)
		})
		if err == nil {
			limited, cancel := w.withTimeout(ctx)
			err = w.awaitExit(limited, t.Old.ID, func(swarm.Task) bool { return true })
			cancel()
		}
		if errors.Is(err, context.DeadlineExceeded) {
			return takeoverFailure(t, api.ReleaseTimedOut, "service "+name+" has not stopped in time", "deploy again with a longer timeout")
		}
		if err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("failed to stop service %s: %w", name, err)
		}
	}
	return nil
}

// awaitExit waits until the selected tasks of a service have exited. A node that is down cannot report an exit, but it
// checks for other writers before it starts a task.
func (d *execution) awaitExit(ctx context.Context, id string, isSelected func(swarm.Task) bool) error {
	return d.stops().AwaitTasks(ctx, filters.NewArgs(filters.Arg("service", id)), func(t swarm.Task) bool {
		return t.Labels[api.OneOffLabel] == "" && isSelected(t)
	})
}

// finishTakeovers runs when a deployment ends. It starts the old services again whose replacements have failed, and
// removes the pruned ones whose replacements work.
func (w *waiter) finishTakeovers(ctx context.Context, result error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	failed := w.failedTakeovers()
	var removals []api.StackObject
	for _, t := range w.takeovers {
		name, next := t.Old.Spec.Name, t.Replacement().Name
		switch {
		case !slices.Contains(w.begun, t):
			w.warn(fmt.Sprintf("service %s keeps running, because %s was not deployed", name, next))
		case slices.Contains(failed, t):
			if err := w.undoTakeover(ctx, t); err != nil {
				w.warn(fmt.Sprintf("cannot start service %s again after %s has failed: %s", name, next, err.Error()))
			} else {
				w.warn(fmt.Sprintf("service %s was started again, because %s has failed to take over %s", name, next, t.Data))
				reportUndone(result, t)
			}
		case t.Remove && (w.Detach || w.FollowerOf(next).Result == health.Succeeded):
			removals = append(removals, api.StackObject{Kind: api.KindService, Name: name, ID: t.Old.ID})
		case result != nil: // A rollback may need the old service, so its removal is not suggested.
			w.warn(fmt.Sprintf("service %s was stopped, because %s has taken over %s", name, next, t.Data))
		default:
			w.warn(fmt.Sprintf(`service %s was stopped, because %s has taken over %s: remove it with "shoal service rm %[1]s"`,
				name, next, t.Data))
		}
	}
	return w.prune(ctx, removals)
}

// reportUndone corrects the outcome in a deployment's error, because the replacement is no longer restarted.
func reportUndone(result error, t *planner.Takeover) {
	report, ok := errors.AsType[*events.RolloutError](result)
	if !ok {
		return
	}
	for i, s := range report.Services {
		if s.Name == t.Replacement().Name && len(s.Details) > 0 {
			report.Services[i].Outcome = "has failed, so " + t.Old.Spec.Name + " has the data again"
		}
	}
}

// failedTakeovers returns the takeovers to revert. A replacement that is still starting has not failed.
func (w *waiter) failedTakeovers() (failed []*planner.Takeover) {
	hasFailed := func(t *planner.Takeover) bool {
		name := t.Replacement().Name
		f := w.FollowerOf(name)
		isReverted := slices.ContainsFunc(failed, func(other *planner.Takeover) bool { return other.Involves(name) })
		if isReverted || f == nil {
			return true
		}
		isStuck := !f.Converged && (f.Failure != nil || f.Blocked != nil)
		return f.Result != health.Succeeded && (f.Done() || isStuck)
	}
	for {
		i := slices.IndexFunc(w.begun, func(t *planner.Takeover) bool { return !slices.Contains(failed, t) && hasFailed(t) })
		if i < 0 {
			return failed
		}
		failed = append(failed, w.begun[i])
	}
}

// undoTakeover takes the data from the new writers, and gives the old service its spec back. A new service is stopped
// instead of removed, so that its tasks and logs show the cause.
func (w *waiter) undoTakeover(ctx context.Context, t *planner.Takeover) error {
	defer func(was bool) { w.cluster.isRollback = was }(w.cluster.isRollback)
	w.cluster.isRollback = true
	for _, op := range t.By {
		// A request that has failed may still have been applied, so the cluster is asked instead of the followers.
		now, err := w.cluster.ServiceWithReason(ctx, op.Name)
		if errdefs.IsNotFound(err) {
			continue
		}
		spec := op.Had.Spec
		if op.ID == "" {
			spec = planner.ReplacedSpec(now.Spec, t.Old.Spec.Name)
		}
		if err == nil && planner.SpecsDiffer(now.Spec, spec) {
			err = w.editService(ctx, now.ID, func(swarm.ServiceSpec) swarm.ServiceSpec { return spec })
		}
		if err != nil {
			return err
		}
		allowed := len(writers.SharedData(&t.Old.Spec, &spec))
		err = w.awaitExit(ctx, now.ID, func(task swarm.Task) bool {
			runs := swarm.ServiceSpec{Annotations: spec.Annotations, TaskTemplate: task.Spec}
			return !writers.IsActive(&spec) || len(writers.SharedData(&t.Old.Spec, &runs)) > allowed
		})
		if err != nil {
			return err
		}
	}
	return w.editService(ctx, t.Old.ID, func(swarm.ServiceSpec) swarm.ServiceSpec { return t.Old.Spec })
}
