package executor

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// recordSources stores what the deployment has read, before its first step. Only an interruption is an error: a deployment
// goes on if its submitter may only create services, or if the sources are too large.
func (d *execution) recordSources(ctx context.Context) error {
	if d.stack.Sources == nil {
		return nil
	}
	var selected []string
	if d.stack.IsPartial {
		selected = slices.Collect(maps.Keys(dependencies(d.stack)))
	}
	if err := d.cluster.RecordSources(ctx, d.stack.Name, d.stack.Sources, selected); d.isInterrupted(ctx, err) {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// endingOf returns what the history says about steps that have ended with err.
func (d *execution) endingOf(err error) api.ReleaseEnding {
	ending := api.ReleaseEnding{Result: d.resultOf(err), Problem: d.problemOf(err)}
	if !d.changesOnlyImages() {
		ending.After = dependencies(d.stack)
	}
	return ending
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

func (d *execution) resultOf(err error) api.ReleaseResult {
	rollout, isRollout := errors.AsType[*events.RolloutError](err)
	switch {
	case err == nil && d.Detach:
		return api.ReleaseConverging
	case err == nil:
		return api.ReleaseSucceeded
	case api.ReasonOf(err).Code == api.ReasonCanceled:
		return api.ReleaseCanceled
	case isRollout:
		return rollout.Result
	case d.rollbackTo != 0 && !isRefusal(err):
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
