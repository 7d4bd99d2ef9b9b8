package migration

import (
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// typeReleases gives each release its type and its standing. Up to release 0.6.0, only the ID, the source and the
// descriptions of the changes say what a release was. The order matters, because a standing follows from the one before.
func typeReleases(ctx context.Context, s *store.Store) error {
	var ids []string
	for _, stack := range releases.Stacks(s.View()) {
		for _, r := range releases.Of(s.View(), stack) {
			if r.Type == "" {
				ids = append(ids, r.Meta.ID)
			}
		}
	}
	return s.UpdateEach(ctx, ids, func(tx *store.Tx, id string) error {
		stored, exists := tx.Releases.Get(id)
		if !exists {
			return nil
		}
		earlier := slices.DeleteFunc(releases.Of(&tx.View, stored.Stack), func(r *api.StoredRelease) bool { return r.Number >= stored.Number })
		next := *stored
		next.Release = typedRelease(earlier, stored.Release)
		next.Standing = releases.StandingAfter(earlier, next.Release)
		if err := tx.Put(&next); err != nil || next.Type == api.ReleaseOfOneOff || next.Result == api.ReleaseDeploying {
			return err
		}
		return releases.EditStack(tx, next.Stack, func(s *api.StoredStack) {
			s.Attempt = 0
			if next.RefusedSince {
				s.Attempt = 1 // Every deployment has at least this number, so the next one takes the place of the attempt.
			}
		})
	})
}

// copyOrders copies the numbers of deployments into the records of their stacks. The orders stay for a leader of release 0.6.0.
func copyOrders(ctx context.Context, s *store.Store) error {
	return s.UpdateEach(ctx, slices.Collect(s.View().DeploymentOrders.Keys(store.ByName)), func(tx *store.Tx, stack string) error {
		order, exists := tx.DeploymentOrders.One(store.ByName, stack)
		if !exists {
			return nil
		}
		return releases.EditStack(tx, stack, func(s *api.StoredStack) {
			s.Last, s.Winner, s.Canceled = max(s.Last, order.Last), max(s.Winner, order.Winner), max(s.Canceled, order.Canceled)
		})
	})
}

func deleteOrders(ctx context.Context, c *control.Control) error {
	var ids []string
	for order := range c.Store.View().DeploymentOrders.All() {
		ids = append(ids, order.ID)
	}
	return c.Store.UpdateEach(ctx, ids, func(tx *store.Tx, id string) error { return tx.Delete(api.KindDeploymentOrder, id) })
}

var onlyScaled = lazyregexp.New(`^[^:]+: replicas \d+ -> \d+$`)

func typedRelease(earlier []*api.StoredRelease, r api.Release) api.Release {
	hasOnly := func(fits func(change string) bool) bool {
		return !slices.ContainsFunc(r.Changes, func(change string) bool { return !fits(change) })
	}
	r.WithData = len(r.Changes) > 0 && strings.HasPrefix(r.Changes[0], "data of ")
	if id, isRevert := strings.CutSuffix(r.ID, api.RevertSuffix); isRevert {
		r.Reverts = id
	}
	switch {
	case r.Source == api.SourceOneOff:
		r.Type = api.ReleaseOfOneOff
	case strings.HasPrefix(r.Source, "backup "):
		r.Type = api.ReleaseOfRestore
	case r.Outside && (r.Source != "" || r.Reverts != ""):
		r.Type = api.ReleaseOfImages
	case r.Outside && hasOnly(onlyScaled().MatchString):
		r.Type = api.ReleaseOfScaling
	case r.Outside:
		r.Type = api.ReleaseOfOutside
	case r.RollbackTo != 0 && r.Reverts == "":
		r.Type = api.ReleaseOfRollback
	default:
		r.Type = api.ReleaseOfFiles
	}
	isUndone := func(change string) bool {
		subject, _, _ := strings.Cut(change, ": ")
		return strings.HasSuffix(subject, " (rolled back)") || subject == "variables"
	}
	r.SameAs = releases.SameAs(earlier, r, hasOnly(isUndone))
	return r
}
