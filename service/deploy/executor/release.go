package executor

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// recordTimeout limits the time for recording a deployment in the release history.
const recordTimeout = 15 * time.Second

// openRelease is a deployment in progress that has been reported to the managers for the release history. A
// failure to report never fails the deployment.
type openRelease struct {
	*execution
	report api.Deployment
	// err is the error of the report that the deployment begins, and number is that of the release once it has ended.
	err    error
	number uint64
}

// beginRelease tells the managers that a deployment of the stack is starting.
func (d *execution) beginRelease(ctx context.Context) *openRelease {
	r := d.newRelease()
	r.report.Sources = d.stack.Sources
	if d.stack.IsPartial && d.stack.Sources != nil { // The leader must know which services get the new variables.
		r.report.After = dependencies(d.stack)
	}
	_, r.err = r.send(ctx)
	r.report.Sources, r.report.After = nil, nil
	return r
}

func (d *execution) newRelease() *openRelease {
	report := api.Deployment{ID: d.id, Source: d.stack.Source, RollbackTo: d.rollbackTo, Result: api.ReleaseDeploying, Origin: d.stack.Origin}
	return &openRelease{execution: d, report: report}
}

func (r *openRelease) send(ctx context.Context) (api.Release, error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	return r.cluster.RecordRelease(ctx, r.stack.Name, r.report)
}

// end reports the deployment's result to the managers, which record a release if the stack has changed. It
// returns the result unchanged.
func (r *openRelease) end(ctx context.Context, result error) error {
	r.report.Result, r.report.Problem = r.resultOf(result, ctx.Err() != nil), r.problemOf(result)
	if r.report.After == nil && !r.changesOnlyImages() {
		r.report.After = dependencies(r.stack)
	}
	made, err := r.send(context.WithoutCancel(ctx)) // Report the result even after Ctrl-C.
	switch {
	case err != nil && result == nil:
		r.warn("this deployment could not be recorded in the stack's release history: " + err.Error())
	case made.Number != 0:
		r.number = made.Number
		r.emit(events.Entry{Type: api.EventReleased, Name: r.stack.Name, Release: &made})
	}
	return result
}

// problemOf describes the error of a deployment in one line.
func (d *execution) problemOf(err error) string {
	if err == nil {
		return ""
	}
	rollout, isRollout := errors.AsType[*events.RolloutError](err)
	if isRollout {
		err = errors.New(rollout.Summary())
	}
	problem, _, _ := strings.Cut(d.Decrypted.Error(err).Error(), "\n")
	if isRollout && len(rollout.Services) > 0 && len(rollout.Skipped) > 0 {
		problem += "; skipped: " + strings.Join(rollout.Skipped, ", ")
	}
	return problem
}

// resultOf converts the outcome of a deployment to the result that the release history records.
func (r *openRelease) resultOf(err error, interrupted bool) api.ReleaseResult {
	rollout, isRollout := errors.AsType[*events.RolloutError](err)
	switch {
	case err == nil && r.isRevert && !interrupted:
		// The release must not count as one that has worked. "up || stack rollback" would otherwise go back too far.
		return api.ReleaseRolledBack
	case err == nil && (r.Detach || interrupted):
		return api.ReleaseConverging
	case api.ReasonOf(err).Code == api.ReasonCanceled:
		return api.ReleaseCanceled
	case err == nil:
		return api.ReleaseSucceeded
	case interrupted:
		return api.ReleaseUnfinished
	case isRollout:
		return rollout.Result
	case r.report.RollbackTo != 0 && !isRefusal(err):
		// A request has failed, for example because the leader was lost. That says nothing about the target release. After
		// a failed release, a repeated rollback would return to the release that the user wants to leave.
		return api.ReleaseUnfinished
	}
	return api.ReleaseFailed
}

// isRefusal reports whether the leader has refused a request, so that the same request would fail again.
func isRefusal(err error) bool {
	return errdefs.IsInvalidArgument(err) || errdefs.IsPermissionDenied(err) || errdefs.IsFailedPrecondition(err)
}

// dependencies returns the depends_on entries of all services, keyed by each service's full name in the cluster.
func dependencies(stack *compose.Stack) map[string][]api.Dependency {
	names, out := map[string]string{}, map[string][]api.Dependency{}
	for _, s := range stack.Services {
		names[s.Key] = s.Spec.Name
	}
	for _, s := range stack.Services {
		var list []api.Dependency
		for _, d := range s.After {
			// Dependencies with the Applied condition only set the order of this one deployment, so they are
			// not stored.
			if name := names[d.Key]; name != "" && d.Condition != compose.Applied {
				list = append(list, api.Dependency{Service: name, Condition: string(d.Condition), Optional: d.Optional})
			}
		}
		out[s.Spec.Name] = list
	}
	return out
}
