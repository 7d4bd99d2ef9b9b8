package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
)

// A deployment ends whole: after a failure, it reverts its changes with a rollback to the previous release.

// conclude reverts a deployment whose steps have ended with err, if it has failed. It returns the error for the user.
func (d *execution) conclude(ctx context.Context, err error) (Outcome, error) {
	if err != nil && d.checkpoint.Failure == nil {
		if err := d.recordFailure(ctx, err); err != nil {
			return Outcome{}, err
		}
	}
	ending, target := d.endingOf(err), d.checkpoint.Target
	outcome := Outcome{Result: ending.Result, Problem: ending.Problem, Ending: ending}
	if target.Release == 0 {
		return outcome, err
	}
	ending.RevertTo = target.Release
	if err := d.journal.BeginRevert(ctx, ending); err != nil {
		return outcome, fmt.Errorf("%w: %w", errRepeat, err)
	}
	done, revertErr := d.revert(ctx, target)
	// A revert must not count as a release that has worked. "up || stack rollback" would otherwise go back too far.
	outcome.Ending = api.ReleaseEnding{Result: api.ReleaseRolledBack, Problem: d.problemOf(revertErr), After: done.after}
	switch {
	case d.isInterrupted(ctx, revertErr):
		return outcome, fmt.Errorf("%w: %w", errRepeat, revertErr)
	case revertErr != nil:
		outcome.Result, outcome.Ending.Result = api.ReleaseRollbackFailed, api.ReleaseFailed
		if report, ok := errors.AsType[*events.RolloutError](revertErr); ok {
			report.Next = decide.WaysOut(d.stack.Name, d.hasRestorePoint(ctx))
		}
		state := decide.DescribeState(d.knownReleases(ctx), target.Release)
		return outcome, withFailedRevert(err, fmt.Sprintf("the rollback of stack %s to %s has failed, too:\n%v", d.stack.Name, state, revertErr))
	case done.isChanged:
		outcome.ReturnedTo = decide.Original(d.knownReleases(ctx), target.Release).Number
	}
	return outcome, withNotes(err, done.notes, target.Next)
}

// recordFailure decides whether a failed deployment is reverted, and stores the failure with that decision.
func (d *execution) recordFailure(ctx context.Context, failure error) error {
	var advice decide.RevertAdvice
	if report, ok := errors.AsType[*events.RolloutError](failure); ok {
		advice = report.Revert
		if d.hadSucceeded {
			spec, err := d.specOfCrashed(ctx, report.Services[0].Name)
			if d.isInterrupted(ctx, err) {
				return fmt.Errorf("%w: %w", errRepeat, err)
			}
			advice.IsUnwanted = err != nil || !d.policy.Reverts(&spec)
		}
	}
	isCanceled := api.ReasonOf(failure).Code == api.ReasonCanceled
	// A restore can only be canceled before it has changed anything.
	if isCanceled && d.backup == nil || d.isRevertible() && !advice.IsUnwanted {
		d.checkpoint.Target = d.journal.RevertTarget()
		d.checkpoint.Target.Keep, d.checkpoint.Target.Next = advice.Keep, advice.Next
	}
	d.checkpoint.Failure = d.storedError(failure)
	return d.save(ctx)
}

// isRevertible reports whether a failure may revert the deployment. A rollback would return to what the user wants to
// leave, and the earlier release does not belong to data that the deployment has restored or copied.
func (d *execution) isRevertible() bool {
	return d.rollbackTo == 0 && d.backup == nil && !d.copiesData()
}

// specOfCrashed returns the spec of a service that has crashed after the deployment. It prefers the submitted spec,
// because the stored spec does not show whether the stack file has set the failure action.
func (d *execution) specOfCrashed(ctx context.Context, name string) (swarm.ServiceSpec, error) {
	for _, s := range d.stack.Services {
		if s.Spec.Name == name {
			return s.Spec, nil
		}
	}
	stored, err := d.cluster.ServiceWithReason(ctx, name)
	return stored.Spec, err
}

// withNotes adds the notes about a revert to the error of a deployment. next, if set, replaces the next step.
func withNotes(err error, notes []string, next string) error {
	if len(notes) == 0 {
		return err
	}
	text := strings.Join(notes, "\n")
	report, ok := errors.AsType[*events.RolloutError](err)
	if !ok {
		return redact.WithMessage(err, err.Error()+"\n"+text)
	}
	report.Next = strings.TrimSpace(text + "\n" + cmp.Or(next, report.Next))
	return report
}

func withFailedRevert(err error, text string) error {
	report, ok := errors.AsType[*events.RolloutError](err)
	if !ok {
		return &events.RolloutError{Result: api.ReleaseRollbackFailed, Next: err.Error() + "\n" + text}
	}
	report.Result, report.Next = api.ReleaseRollbackFailed, text
	return report
}

// reverted says what a revert has done.
type reverted struct {
	isChanged bool
	notes     []string
	// after has the dependencies of the restored services.
	after map[string][]api.Dependency
}

// revert returns what the deployment has changed to an earlier release.
func (d *execution) revert(ctx context.Context, target decide.RevertTarget) (done reverted, err error) {
	d.cluster.condition = nil
	d.cluster.isRollback = true
	back := &execution{
		DeploymentOptions: api.DeploymentOptions{Unattended: d.Unattended},
		cluster:           d.cluster,
		id:                d.id + api.RevertSuffix,
		stack:             &compose.Stack{Name: d.stack.Name},
		Decrypted:         d.Decrypted,
		logger:            d.logger,
		rollbackTo:        target.Release,
		journal:           d.journal,
		isLastAttempt:     d.isLastAttempt,
		checkpoint:        d.checkpoint,
		start:             &d.checkpoint.Revert,
		isRevert:          true,
	}
	// This check comes first, because the rollback cannot be planned once the stack's secrets are removed, too.
	services, err := back.cluster.ServicesWithReasons(ctx, observe.StackFilter(d.stack.Name))
	if err != nil || d.checkpoint.WasStackRemoved(services) {
		return done, err
	}
	scope, err := back.scopeOfRevert(ctx, d)
	if err != nil {
		return done, err
	}
	done.notes = scope.Notes
	if scope.IsEmpty() && !back.start.Recorded {
		return done, d.restoreSources(ctx, back, target.Release)
	}
	state := decide.DescribeState(d.knownReleases(ctx), target.Release)
	d.emit(events.Entry{Type: api.EventReverting, Name: d.stack.Name, Detail: state})
	done.after = scope.After
	back.stack.Unselected = scope.Untouched
	plan, err := back.plan(ctx, &scope.Rollback)
	if err == nil {
		back.stack = plan.Stack
		err = plan.Refused()
	}
	if err == nil {
		err = back.apply(ctx, plan)
	}
	if back.isInterrupted(ctx, err) {
		return done, cmp.Or(err, ctx.Err())
	}
	done.isChanged = true
	done.notes = slices.Insert(done.notes, 0, fmt.Sprintf("stack %s was rolled back to %s", d.stack.Name, state))
	return done, err
}

// knownReleases returns the history for naming the target of a revert, which may be the record of an earlier failure.
func (d *execution) knownReleases(ctx context.Context) []api.Release {
	history, err := d.cluster.Releases(ctx, d.stack.Name)
	if err != nil {
		return nil // The target is then named by its own number.
	}
	return history
}

// scopeOfRevert reads what decides the scope of the revert d of a failed deployment.
func (d *execution) scopeOfRevert(ctx context.Context, failed *execution) (decide.RevertScope, error) {
	whole, err := d.cluster.RollbackTarget(ctx, d.stack.Name, d.rollbackTo)
	if err != nil {
		return decide.RevertScope{}, err
	}
	services, err := d.cluster.ServicesWithReasons(ctx, observe.StackFilter(d.stack.Name))
	if err != nil {
		return decide.RevertScope{}, err
	}
	revert := decide.Revert{
		Stack:        d.stack.Name,
		DeploymentID: failed.id,
		Checkpoint:   d.checkpoint,
		After:        dependencies(failed.stack),
		Deployed:     failed.stack.Services,
		HadSucceeded: failed.hadSucceeded,
		Whole:        whole,
		Services:     services,
		Observed:     map[string]health.Observation{},
	}
	for _, s := range services {
		if !d.checkpoint.IsChanged(api.KindService, s.Spec.Name) {
			continue
		}
		seen, err := observe.Service(ctx, d.cluster, s.ID)
		if err != nil && !errdefs.IsNotFound(err) { // The cluster removes a canary that has failed.
			return decide.RevertScope{}, err
		}
		revert.Observed[s.Spec.Name] = seen
	}
	return revert.Scope(), nil
}
