package pointapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// An upgrade often begins with a one-off command that migrates the data. The point from before that command is the one that
// fits the old release, so further commands share it, and the next deployment adopts it.

// adoptWithin is how long the point of a one-off command stands in for new points.
const adoptWithin = time.Hour

func mayMake(c *control.Control, stack string, r api.PointRequest) error {
	if r.Purpose == api.PointForOneOff || r.Purpose == api.PointForBuild {
		return c.May(access.Update, access.Services, "", stack)
	}
	return mayTakeStep(c, stack, r.Deployment)
}

// belongsToCommand reports whether a point was made for a one-off command, and is not adopted. An adoption counts once the
// deployment has made a release, because a deployment that ends without a release is usually repeated.
func belongsToCommand(v *store.View, p *api.RestorePoint) bool {
	return p.OneOff && !slices.ContainsFunc(releases.Ended(v, p.Stack), func(r *api.StoredRelease) bool {
		return r.Release.ID == p.Deployment && r.Type != api.ReleaseOfOneOff
	})
}

// newestOneOffPoint returns the newest point of a stack if it belongs to a one-off command, and nil otherwise.
func newestOneOffPoint(v *store.View, stack string) (newest *api.RestorePoint) {
	for p := range v.RestorePoints.By(store.ByStack, stack) {
		if p.State != api.PointRemoving && (newest == nil || p.CreatedAt.After(newest.CreatedAt)) {
			newest = p
		}
	}
	if newest == nil || !belongsToCommand(v, newest) {
		return nil
	}
	return newest
}

// reuseOneOffPoint replaces the new point with the point of a recent one-off command, if there is one.
func (m *maker) reuseOneOffPoint(ctx context.Context) error {
	if m.isForRollback || m.request.Purpose != api.PointForDeployment && m.request.Purpose != api.PointForOneOff {
		return nil
	}
	p := newestOneOffPoint(m.c.View(), m.point.Stack)
	if p != nil && p.State == api.PointReading {
		limited, cancel := context.WithTimeout(ctx, autoTimeout-m.c.Now().Sub(p.CreatedAt))
		defer cancel()
		// The wait times out if the point was left behind by a former leader.
		_ = awaitView(limited, m.c, func(v *store.View) bool {
			p = newestOneOffPoint(v, m.point.Stack)
			return p == nil || p.State != api.PointReading
		})
	}
	if p == nil || !m.mayReuse(p) || hasGivenWay(p, askNodes(ctx, m.c, []*api.RestorePoint{p})) {
		return nil
	}
	if m.point.OneOff {
		m.point = p
		return nil
	}
	err := edit(ctx, m.c, p.ID, func(adopted *api.RestorePoint) {
		adopted.Deployment = m.point.Deployment
		adopted.Release, adopted.ReleaseID = m.point.Release, m.point.ReleaseID
		p = api.Clone(adopted)
	})
	if errors.Is(err, errRemoved) {
		return nil
	}
	m.point = p
	return err
}

func (m *maker) mayReuse(p *api.RestorePoint) bool {
	if p.State == api.PointReading || m.c.Now().Sub(p.CreatedAt) >= adoptWithin {
		return false
	}
	for _, u := range m.chosen.volumes {
		isSaved := slices.ContainsFunc(p.Volumes, func(part api.PointVolume) bool { return part.Name == u.Name })
		if !isSaved && u.CreatedAt.Before(p.CreatedAt) { // Later data, such as that of a new dependency, is not the old release's.
			return false
		}
	}
	v := m.c.View()
	return p.ReleaseID == m.point.ReleaseID || haveSameImages(v, releaseOf(v, p), releaseOf(v, m.point))
}

// haveSameImages reports whether no service has changed its image between two releases, either of which may be nil.
func haveSameImages(v *store.View, earlier, later *api.StoredRelease) bool {
	if earlier == nil || later == nil {
		return false
	}
	was, wasErr := releases.StateOf(v, earlier)
	is, isErr := releases.StateOf(v, later)
	return wasErr == nil && isErr == nil && !slices.ContainsFunc(is.Services, func(s releases.Service) bool {
		old := was.Service(s.Name)
		return old != nil && !api.IsOnlyForRun(s.Spec.Labels) && specs.ImageOf(&old.Spec) != specs.ImageOf(&s.Spec)
	})
}

// isOutdatedOneOff reports whether the point of a one-off command is no longer kept. Any such point may be the only one from
// before a migration, so a later point does not replace it.
func isOutdatedOneOff(v *store.View, p *api.RestorePoint) bool {
	if !belongsToCommand(v, p) {
		return false
	}
	laterOfCommands, laterOthers, isFirst := 0, 0, true
	for _, other := range madePoints(v, p.Stack) {
		switch isOfCommand := belongsToCommand(v, other); {
		case other.State != api.PointComplete || other.ID == p.ID || belongsToRollback(v, other):
		case compareAge(other, p) < 0:
			isFirst = isFirst && (!isOfCommand || other.Release != p.Release)
		case isOfCommand:
			laterOfCommands++
			isFirst = isFirst && other.Release == p.Release
		default:
			laterOthers++
		}
	}
	if p.State == api.PointReading {
		return laterOfCommands+laterOthers > 0 // A former leader has left the point unfinished.
	}
	// The first point of the latest release with commands stays, however often a failed migration is repeated.
	return laterOthers >= api.KeptPoints || laterOfCommands >= api.KeptPoints-1 && !isFirst
}
