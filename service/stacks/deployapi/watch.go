package deployapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// newRevisions returns the revisions with which a deployment has given new tasks to services, by the service's ID.
func newRevisions(v *store.View, d *api.StoredDeployment) map[string]string {
	ids := deployments.CompletedBy(v, d)
	revisions := map[string]string{}
	for s := range v.Services.By(store.ByStack, d.Status.Stack) {
		madeTasks := func(r api.Rollout) bool {
			return slices.Contains(ids, r.Release) && (r.Result != api.RolloutUnneeded || r.Kind == api.RolloutCreate)
		}
		if !api.Job(s.Spec.Mode) && slices.ContainsFunc(s.Rollouts, madeTasks) {
			revisions[s.ID] = s.Revision
		}
	}
	return revisions
}

// watch finishes a successful deployment when its watches have ended, or fails it if its tasks crash.
func watch(ctx context.Context, c *control.Control, d *api.StoredDeployment) error {
	feed := c.Watch(api.KindTask)
	defer feed.Close()
	watches := deployments.Watches(c.View(), d, c.Now())
	if len(watches) == 0 {
		return finish(ctx, c, d.ID)
	}
	isWatched := func(service string) bool {
		return slices.ContainsFunc(watches, func(w api.EarlierWatch) bool { return w.Services[service] != "" })
	}
	// The limit matters if the clock was set back.
	end := time.NewTimer(min(deployments.WatchFor, watches[len(watches)-1].EndedAt.Add(deployments.WatchFor).Sub(c.Now())))
	defer end.Stop()
	var recheck <-chan time.Time
	for mayHaveCrashed := false; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-end.C:
			return finish(ctx, c, d.ID)
		case <-recheck:
			mayHaveCrashed = true
		case <-feed.Ready():
			dirty, all := feed.Take()
			mayHaveCrashed = all || slices.ContainsFunc(dirty, func(change store.Dirty) bool {
				t, ok := c.View().Tasks.Get(change.ID)
				return ok && api.Terminal(t.Status.State) && isWatched(t.ServiceID)
			})
		}
		if !mayHaveCrashed {
			continue
		}
		var next time.Time
		for _, w := range deployments.Watches(c.View(), d, c.Now()) {
			crash, again := findCrash(c.View(), d.Status.Stack, w, c.Now())
			if crash != nil {
				return failLater(ctx, c, d.ID, w.Release, crash)
			}
			if next.IsZero() || !again.IsZero() && again.Before(next) {
				next = again
			}
		}
		if !next.IsZero() {
			recheck = time.After(next.Sub(c.Now()))
		}
	}
}

// findCrash returns the error for a watched service that keeps crashing, or nil. If again is not zero, the result may
// change at that time although no task changes.
func findCrash(v *store.View, stack string, w api.EarlierWatch, now time.Time) (crash *api.DeploymentError, again time.Time) {
	for _, s := range deployments.Watched(v, stack, w, now) {
		if s.IsBroken {
			return crashError(s.Service, s.Last), time.Time{}
		}
		if !s.Recheck.IsZero() && (again.IsZero() || s.Recheck.Before(again)) {
			again = s.Recheck
		}
	}
	return nil, again
}

func crashError(s *api.Service, last *api.Task) *api.DeploymentError {
	reason := fmt.Sprintf("its new tasks have crashed twice within %.0f minutes after the deployment: %s",
		deployments.WatchFor.Minutes(), cmp.Or(last.Status.Err, "exited with code 0"))
	return &api.DeploymentError{
		Result:   api.ReleaseFailed,
		Services: []api.FailedService{{Name: s.Spec.Name, Result: api.ReleaseFailed, Reason: reason, TaskID: last.ID}},
		Next:     "fix the cause, and deploy again",
	}
}

// failLater lets a watched deployment run again, to mark a release as failed and to revert it.
func failLater(ctx context.Context, c *control.Control, id, release string, crash *api.DeploymentError) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		d, ok := tx.Deployments.Get(id)
		if !ok || d.Status.Phase != api.DeploymentWatching {
			return nil
		}
		d = api.Clone(d)
		d.Crash = crash
		d.Status.Phase, d.Status.Result, d.Status.FailedLater = api.DeploymentRollingBack, api.ReleaseDeploying, true
		for _, r := range releases.Of(&tx.View, d.Status.Stack) {
			if r.Release.ID != release || release == d.Status.ID {
				continue // The run records the result of its own release.
			}
			d.CrashedRelease = release
			failed := *r
			failed.Result, failed.Confirmed = api.ReleaseFailed, false
			failed.Problem = fmt.Sprintf("service %s has crashed twice after the deployment", crash.Services[0].Name)
			if err := releases.Put(tx, &failed); err != nil {
				return err
			}
		}
		return tx.Put(d)
	})
}
