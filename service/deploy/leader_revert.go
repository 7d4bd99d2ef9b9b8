package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/lib/secret/redact"
	"shoal/service/compose"
	"shoal/service/health"
)

// A deployment ends whole: after a failure, it reverts its changes with a rollback to the previous release.

// RollsBack reports whether a policy returns a stack to the previous release if the service with this spec fails.
func RollsBack(policy api.RollbackPolicy, failed *swarm.ServiceSpec) bool {
	if policy != api.RollbackByService {
		return policy == api.RollbackAlways
	}
	return api.Job(failed.Mode) || failed.UpdateConfig == nil || failed.UpdateConfig.FailureAction == swarm.UpdateFailureActionRollback
}

// rollbackAdvice is what the services of a failed deployment say about reverting it.
type rollbackAdvice struct {
	isUnwanted bool
	// keep names services that must stay, because their tasks show that they have left new data half-initialized.
	keep []string
	// next replaces RolloutError.Next after a revert.
	next string
}

func (w *waiter) adviseRollback(after aftermath, report *RolloutError) (advice rollbackAdvice) {
	after.canRollBack = false
	advice.next = after.nextStep(report)
	isCause := len(report.Skipped) > 0
	for _, f := range w.followers {
		// A service that was broken before is no reason to revert. The deployment may even be the first step of the fix.
		if f.Result == health.Succeeded || !f.Changed() && !w.rechecked[f] {
			continue
		}
		isCause = true
		advice.isUnwanted = advice.isUnwanted || !RollsBack(w.policy, &f.service.Spec)
		if f.nextStep != "" {
			advice.keep = append(advice.keep, f.service.Spec.Name)
		}
	}
	// Only a deployment in the client ends at the user's timeout. Its updates go on, and may still succeed.
	isUnfinished := report.Result == api.ReleaseTimedOut && !w.Unattended
	advice.isUnwanted = advice.isUnwanted || !isCause || isUnfinished
	return advice
}

// conclude records the release of a deployment whose steps have ended with err, and reverts the deployment if it has
// failed. It returns the error for the user.
func (d *execution) conclude(ctx context.Context, release *openRelease, err error) (Outcome, error) {
	if err != nil && d.checkpoint.Failure == nil && ctx.Err() == nil {
		if err := d.recordFailure(ctx, err); err != nil {
			return Outcome{}, err
		}
	}
	err = release.end(ctx, err)
	outcome := Outcome{Result: release.report.Result, Problem: release.report.Problem, Release: release.number}
	target := d.checkpoint.Target
	if target.Release == 0 {
		return outcome, err
	}
	done, revertErr := d.revert(ctx, target)
	switch {
	case d.isInterrupted(ctx, revertErr):
		return outcome, fmt.Errorf("%w: %w", errRepeat, revertErr)
	case revertErr != nil:
		outcome.Result = api.ReleaseRollbackFailed
		return outcome, withFailedRevert(err, fmt.Sprintf("the rollback of stack %s to release %d has failed, too:\n%v", d.stack.Name, target.Release, revertErr))
	case done.isChanged:
		outcome.ReturnedTo = target.Release
	}
	return outcome, withNotes(err, done.notes, target.Next)
}

// recordFailure decides whether a failed deployment is reverted, and stores the failure with that decision.
func (d *execution) recordFailure(ctx context.Context, failure error) error {
	var advice rollbackAdvice
	if report, ok := errors.AsType[*RolloutError](failure); ok {
		advice = report.rollback
	}
	isCanceled := api.ReasonOf(failure).Code == api.ReasonCanceled
	if isCanceled || d.policy != api.RollbackNever && !advice.isUnwanted {
		target, err := d.findRevertTarget(ctx)
		if d.isInterrupted(ctx, err) {
			return fmt.Errorf("%w: %w", errRepeat, err)
		}
		if err != nil {
			d.warn("the deployment cannot be rolled back: " + d.explain(err))
		}
		d.checkpoint.Target = target
		d.checkpoint.Target.Keep, d.checkpoint.Target.Next = advice.keep, advice.next
	}
	d.checkpoint.Failure = d.storedError(failure)
	return d.save(ctx)
}

// withNotes adds the notes about a revert to the error of a deployment. next, if set, replaces the next step.
func withNotes(err error, notes []string, next string) error {
	if len(notes) == 0 {
		return err
	}
	text := strings.Join(notes, "\n")
	report, ok := errors.AsType[*RolloutError](err)
	if !ok {
		return redact.WithMessage(err, err.Error()+"\n"+text)
	}
	report.Next = strings.TrimSpace(text + "\n" + cmp.Or(next, report.Next))
	return report
}

func withFailedRevert(err error, text string) error {
	report, ok := errors.AsType[*RolloutError](err)
	if !ok {
		return &RolloutError{Result: api.ReleaseRollbackFailed, Next: err.Error() + "\n" + text}
	}
	report.Result, report.Next = api.ReleaseRollbackFailed, text
	return report
}

// reverted says what a revert has done.
type reverted struct {
	isChanged bool
	notes     []string
}

// revert returns what the deployment has changed to an earlier release. It makes a release of its own, unless the cluster
// has already rolled back each service.
func (d *execution) revert(ctx context.Context, target revertTarget) (done reverted, err error) {
	shared, err := d.newDeployment(&compose.Stack{Name: d.stack.Name}, Options{Number: d.Number, Unattended: d.Unattended, Decrypted: d.Decrypted})
	if err != nil {
		return done, err
	}
	shared.id = d.id + api.RevertSuffix
	back := &execution{
		deployment:    shared,
		rollbackTo:    target.Release,
		journal:       d.journal,
		isLastAttempt: d.isLastAttempt,
		checkpoint:    d.checkpoint,
		start:         &d.checkpoint.Revert,
		isRevert:      true,
	}
	back.sendNumber()
	// This check comes first, because the rollback cannot be planned once the stack's secrets are removed, too.
	if isRemoved, err := back.wasStackRemoved(ctx); isRemoved || err != nil {
		return done, err
	}
	whole, err := back.rollbackTarget(ctx, target.Release)
	if err != nil {
		return done, err
	}
	scope, err := back.scopeOfRevert(ctx, whole, target, dependencies(d.stack))
	if err != nil {
		return done, err
	}
	done.notes = scope.notes
	if scope.isEmpty() && !back.start.Recorded {
		return done, d.restoreSources(ctx, back, target.Release)
	}
	d.emit(Notice{Text: fmt.Sprintf("Rolling back stack %s to release %d", d.stack.Name, target.Release)})
	release := back.beginRelease(ctx)
	release.report.After = scope.after
	back.stack.Unselected = scope.untouched
	plan, err := back.planRollback(ctx, scope.Rollback)
	if err == nil {
		err = plan.Refused()
	}
	if err == nil {
		err = back.apply(ctx, plan)
	}
	if back.isInterrupted(ctx, err) {
		return done, cmp.Or(err, ctx.Err())
	}
	done.isChanged = true
	done.notes = slices.Insert(done.notes, 0, fmt.Sprintf("stack %s was rolled back to release %d", d.stack.Name, target.Release))
	return done, release.end(ctx, err)
}
