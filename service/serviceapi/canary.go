package serviceapi

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/notify"
	"shoal/service/specs"
)

const (
	// canaryEvery is the time between two looks at new versions with limits.
	canaryEvery = 5 * time.Second
	// canaryRequests is how many requests say something about a version.
	canaryRequests = 20
	// canarySlow is the percentage of requests that may take longer than the limit.
	canarySlow = 5
)

// Trial is what this manager knows of a new version since it first saw it.
type Trial struct {
	revision string
	first    map[string]api.CanaryFigures // by node, when it was first seen
}

// FollowCanaries ends new versions that exceed their limits, and makes others the present ones
// when their time has come. It runs while this manager leads.
func FollowCanaries(ctx context.Context, c *control.Control) error {
	trials := map[string]*Trial{} // by service ID
	for range notify.Every(ctx, canaryEvery) {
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
				c.Log.Warn("cannot follow a new version; retrying", zap.String("service", s.Spec.Name), zap.Error(err))
			}
		}
		trials = present
	}
	return nil
}

// FollowCanary promotes a new version or ends it, if it is time.
func FollowCanary(ctx context.Context, c *control.Control, v *store.View, stable, canary *api.Service, t *Trial) error {
	r, ok := v.Revisions.Get(canary.Revision)
	if !ok || canary.Hold != nil {
		return nil
	}
	began := trialBegan(v, r)
	limits, age := api.CanaryLimitsOf(canary.Spec.Labels), c.Now().Sub(began)
	if limits.For > 0 {
		switch u := stable.UpdateStatus; rollbackSince(u, began.Add(limits.For)) {
		case swarm.UpdateStateRollbackCompleted:
			return endStale(ctx, c.OnBehalf(canary), stable.ID, canary.ID, "it became the present one, and was rolled back: "+u.Message)
		case swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackPaused:
			return nil
		}
	}
	next, conflict := promoted(v, stable, canary)
	if limits.For > 0 && age >= limits.For && conflict == nil && specs.Same(next, stable.Spec) { // it was promoted
		if u := stable.UpdateStatus; u == nil || u.State == swarm.UpdateStateCompleted {
			return Remove(ctx, c.OnBehalf(canary), canary.ID)
		}
		return nil // the update lasts, or has failed and is for a user to look at
	}
	answers := c.Canaries.CanaryFigures(ctx, api.CanaryQuestion{Service: stable.ID, Latency: limits.Latency})
	switch what, why := judge(limits, t.since(answers), age); what {
	case endCanary:
		c.Log.Warn("ended a new version", zap.String("service", canary.Spec.Name), zap.String("reason", why))
		return endStale(ctx, c.OnBehalf(canary), stable.ID, canary.ID, why)
	case promoteCanary:
		c.Log.Info("a new version becomes the present one", zap.String("service", stable.Spec.Name), zap.String("reason", why))
		by, err := c.AsRequester(canary)
		if err == nil {
			err = cmp.Or(conflict, by.MayPromote(v, stable, next))
		}
		if err != nil {
			why := "it may not become the present one: " + err.Error()
			c.Log.Warn("ended a new version", zap.String("service", canary.Spec.Name), zap.String("reason", why))
			return endStale(ctx, c.OnBehalf(canary), stable.ID, canary.ID, why)
		}
		return Promote(ctx, by, stable.ID, canary.ID)
	}
	return nil
}

// trialBegan returns from when a new version could have tasks: the time of its command is no part of its trial.
func trialBegan(v *store.View, r *api.Revision) time.Time {
	began := r.CreatedAt
	for t := range v.Tasks.By(store.ByService, r.ServiceID) {
		if t.OneOff != nil && t.OneOff.Kind == api.OneOffBefore && t.Status.State == swarm.TaskStateComplete && t.Status.Timestamp.After(began) {
			began = t.Status.Timestamp
		}
	}
	return began
}

// rollbackSince returns the state of a rollback that began after a time; "" if there is none. A new
// version that was rolled back as the present one must not be promoted again and again.
func rollbackSince(u *swarm.UpdateStatus, at time.Time) swarm.UpdateState {
	if u == nil || u.StartedAt == nil || u.StartedAt.Before(at) || !strings.HasPrefix(string(u.State), "rollback_") {
		return ""
	}
	return u.State
}

// since adds up what came after the first answers. A node that is new, or whose router has
// started again, counts from zero.
func (t *Trial) since(now map[string]api.CanaryFigures) (sum api.CanaryFigures) {
	if t.first == nil {
		t.first = now
	}
	for node, f := range now {
		was := t.first[node]
		if was.Requests > f.Requests {
			was = api.CanaryFigures{}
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

// judge decides about a new version.
func judge(l api.CanaryLimits, f api.CanaryFigures, age time.Duration) (canaryVerdict, string) {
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
		return keepCanary, "" // too few requests to know
	}
	return promoteCanary, fmt.Sprintf("%d requests in %s were within its limits", f.Requests, age.Round(time.Second))
}

// endStale removes a new version. The present one says why, as after a rollback.
func endStale(ctx context.Context, c *control.Control, stableID, canaryID, why string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		if err := tx.Delete(api.KindService, canaryID); err != nil {
			return err
		}
		stable, ok := tx.Services.Get(stableID)
		if !ok {
			return nil
		}
		if u := stable.UpdateStatus; u != nil && (u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted) {
			return nil // its update goes on
		}
		now, n := c.Now().UTC(), api.Clone(stable)
		n.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted, StartedAt: &now, CompletedAt: &now, Message: "new version ended: " + why}
		return tx.Put(n)
	})
}
