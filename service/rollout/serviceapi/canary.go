package serviceapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

const (
	// canaryEvery is the interval at which canaries with limits are evaluated.
	canaryEvery = 5 * time.Second
	// canaryRequests is the minimum number of requests that is needed to evaluate a canary.
	canaryRequests = 20
	// canarySlow is the percentage of a canary's requests that may take longer than its latency limit.
	canarySlow = 5
)

// Trial holds what this manager has observed about a canary since it first saw the canary.
type Trial struct {
	revision string
	first    map[string]api.CanaryMetrics // the request counters of each node when the canary was first seen
}

// FollowCanaries aborts canaries that exceed their limits, and promotes the other canaries when their trial
// period has passed. It runs while this manager is the leader.
func FollowCanaries(ctx context.Context, c *control.Control) error {
	trials := map[string]*Trial{} // keyed by service ID
	for range poll.Every(ctx, canaryEvery) {
		v, present := c.View(), map[string]*Trial{}
		for s := range v.Services.All() {
			of := s.Spec.Labels[api.CanaryOfLabel]
			if of == "" || c.Canaries == nil || !api.CanaryLimitsOf(s.Spec.Labels).Any() {
				continue
			}
			stable, ok := v.Services.One(store.ByName, of)
			if !ok {
				continue
			}
			t := trials[s.ID]
			if t == nil || t.revision != s.Revision {
				t = &Trial{revision: s.Revision}
			}
			present[s.ID] = t
			if err := FollowCanary(ctx, c, v, stable, s, t); err != nil && ctx.Err() == nil {
				c.Log.Warn("cannot evaluate a canary; retrying", zap.String("service", s.Spec.Name), zap.Error(err))
			}
		}
		trials = present
	}
	return nil
}

// FollowCanary evaluates a canary, and promotes or aborts it if that is due.
func FollowCanary(ctx context.Context, c *control.Control, v *store.View, stable, canary *api.Service, t *Trial) error {
	r, ok := v.Revisions.Get(canary.Revision)
	if !ok || canary.Hold != nil {
		return nil
	}
	began := trialBegan(v, r)
	limits, age := api.CanaryLimitsOf(canary.Spec.Labels), c.Now().Sub(began)
	next, conflict := promoted(v, stable, canary)
	if limits.For > 0 && age >= limits.For {
		hasChanges := conflict == nil && specs.Same(next, stable.Spec)
		if hasChanges || stable.PromotedCanary == canary.Revision {
			return endPromoted(ctx, c, stable, canary, hasChanges)
		}
	}
	answers := c.Canaries.CanaryFigures(ctx, api.CanaryQuestion{Service: stable.ID, Latency: limits.Latency})
	switch what, why := evaluateCanary(limits, t.since(answers), age); what {
	case endCanary:
		return abortCanary(ctx, c, stable, canary, why)
	case promoteCanary:
		if changesHaveFailed(v, stable, canary) {
			return abortCanary(ctx, c, stable, canary, "an update with the canary's changes has failed")
		}
		if conflict == nil && !hasStarted(v, canary, r) {
			return nil
		}
		c.Log.Info("promoting a canary", zap.String("service", stable.Spec.Name), zap.String("reason", why))
		by, err := c.AsRequester(canary)
		if err == nil {
			err = cmp.Or(conflict, by.MayPromote(v, stable, next))
		}
		if err != nil {
			return abortCanary(ctx, c, stable, canary, "the canary cannot be promoted: "+err.Error())
		}
		return Promote(ctx, by, stable.ID, canary.ID)
	}
	return nil
}

// endPromoted removes a canary that was promoted, as soon as its stable service no longer needs it. hasChanges says
// whether the service still has the canary's changes. Otherwise, the canary must not be promoted over and over.
func endPromoted(ctx context.Context, c *control.Control, stable, canary *api.Service, hasChanges bool) error {
	rollout := stable.Rollout()
	isRollback := rollout.Kind == api.RolloutRollback
	switch {
	case rollout.Unfinished() && (hasChanges || isRollback):
		return nil // The rollout is still in progress, or it has failed and needs a user's attention.
	case hasChanges:
		return Remove(ctx, c.OnBehalf(canary), canary.ID)
	case isRollback:
		return abortCanary(ctx, c, stable, canary, "the canary was promoted, and then rolled back: "+rollout.Message)
	}
	return abortCanary(ctx, c, stable, canary, "the canary was promoted, and a later update has replaced its changes")
}

// hasStarted reports whether a task of a canary's present revision is running, or the canary is meant to have none.
func hasStarted(v *store.View, canary *api.Service, present *api.Revision) bool {
	for t := range v.Tasks.By(store.ByService, canary.ID) {
		if t.OneOff != nil || t.Status.State != swarm.TaskStateRunning {
			continue
		}
		if r, ok := v.Revisions.Get(t.Revision); ok && r.SameExceptPlacement(present) {
			return true
		}
	}
	return canary.Spec.Mode.Replicated != nil && api.Replicas(canary.Spec.Mode) == 0
}

// trialBegan returns when a canary's trial period started. The time that its pre-deploy command took does not count.
func trialBegan(v *store.View, r *api.Revision) time.Time {
	began := r.CreatedAt
	for t := range v.Tasks.By(store.ByService, r.ServiceID) {
		if t.OneOff != nil && t.OneOff.Kind == api.OneOffBefore && t.Status.State == swarm.TaskStateComplete && t.Status.Timestamp.After(began) {
			began = t.Status.Timestamp
		}
	}
	return began
}

// rolloutsOfTrial returns the rollouts of a stable service since its canary got its present revision.
func rolloutsOfTrial(stable, canary *api.Service) api.Rollouts {
	all := stable.Rollouts
	if from := all.From(canary.CanaryBaseRollout); from != nil {
		return from[1:]
	}
	return all
}

// changesHaveFailed reports whether an update of the stable service to the canary's changes has failed during the trial. A
// user who then returns to the earlier version with another update or deployment must not get the canary's version again.
func changesHaveFailed(v *store.View, stable, canary *api.Service) bool {
	return slices.ContainsFunc(rolloutsOfTrial(stable, canary), func(rollout api.Rollout) bool {
		r, ok := v.Revisions.Get(rollout.Revision)
		if !ok || !slices.Contains(stable.FailedRevisions, r.ID) {
			return false
		}
		then := *stable
		then.Spec = r.Spec
		next, conflict := promoted(v, &then, canary)
		return conflict == nil && specs.Same(specs.InputsOf(&next), specs.InputsOf(&r.Spec))
	})
}

// since returns the sum of the request counters of all nodes since the first observation. The counters of a
// node that is new, or whose reverse proxy has restarted, count from zero.
func (t *Trial) since(now map[string]api.CanaryMetrics) (sum api.CanaryMetrics) {
	if t.first == nil {
		t.first = now
	}
	for node, f := range now {
		was := t.first[node]
		if was.Requests > f.Requests {
			was = api.CanaryMetrics{}
		}
		sum.Requests += f.Requests - was.Requests
		sum.Failed += f.Failed - was.Failed
		sum.Slow += f.Slow - was.Slow
	}
	return sum
}

type canaryVerdict int

const (
	keepCanary canaryVerdict = iota
	endCanary
	promoteCanary
)

// evaluateCanary decides whether to keep, abort or promote a canary, and returns the reason.
func evaluateCanary(l api.CanaryLimits, f api.CanaryMetrics, age time.Duration) (canaryVerdict, string) {
	enough := f.Requests >= canaryRequests
	percent := func(n uint64) float64 { return 100 * float64(n) / float64(max(f.Requests, 1)) }
	switch {
	case enough && l.Errors != nil && percent(f.Failed) > *l.Errors:
		return endCanary, fmt.Sprintf("%d of %d requests failed, and %s allows %g %%", f.Failed, f.Requests, api.CanaryErrorsLabel, *l.Errors)
	case enough && l.Latency > 0 && percent(f.Slow) > canarySlow:
		return endCanary, fmt.Sprintf("%d of %d requests took longer than %s, and %s allows %d %%", f.Slow, f.Requests, l.Latency, api.CanaryLatencyLabel, canarySlow)
	case l.For == 0 || age < l.For:
		return keepCanary, ""
	case !enough && (l.Errors != nil || l.Latency > 0):
		return keepCanary, "" // There are too few requests to evaluate the canary.
	}
	return promoteCanary, fmt.Sprintf("%d requests in %s were within the canary's limits", f.Requests, age.Round(time.Second))
}

// abortCanary aborts a canary by removing it. The reason is recorded in the stable service's rollouts, unless the
// status of its current rollout is still needed.
func abortCanary(ctx context.Context, c *control.Control, stable, canary *api.Service, why string) error {
	c.Log.Warn("aborting a canary", zap.String("service", canary.Spec.Name), zap.String("reason", why))
	return c.OnBehalf(canary).Update(ctx, func(tx *store.Tx) error {
		if err := tx.Delete(api.KindService, canary.ID); err != nil {
			return err
		}
		stable, ok := tx.Services.Get(stable.ID)
		if !ok || isStatusNeeded(stable.Rollout(), canary) {
			return nil
		}
		n := api.Clone(stable)
		orchestrator.RecordAbortedCanary(n, why, c.Now().UTC())
		return tx.Put(n)
	})
}

// isStatusNeeded reports whether the end of a canary must leave the update status of its stable service alone. Without
// its status, a paused update would resume, and a client that waits for an update that has failed would report success.
func isStatusNeeded(r *api.Rollout, canary *api.Service) bool {
	if r.Busy() {
		return true
	}
	hasFailed := r.Reason.Code == api.ReasonTaskFailed || r.Reason.Code == api.ReasonBeforeFailed
	return hasFailed && r.ID != canary.CanaryBaseRollout
}
