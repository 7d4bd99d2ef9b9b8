package pointapi

import (
	"cmp"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// releaseOf returns the release of a point, or nil. A stack that was removed and deployed again has the same numbers.
func releaseOf(v *store.View, p *api.RestorePoint) *api.StoredRelease {
	for _, r := range releases.Of(v, p.Stack) {
		if r.Number == p.Release && r.Release.ID == p.ReleaseID {
			return r
		}
	}
	return nil
}

func compareAge(a, b *api.RestorePoint) int {
	return cmp.Or(cmp.Compare(a.Release, b.Release), a.CreatedAt.Compare(b.CreatedAt))
}

// isInUse reports whether a deployment in progress is making or restoring a point.
func isInUse(v *store.View, p *api.RestorePoint) bool {
	return isInProgress(v, p.Deployment) || p.ReadBy != ""
}

// isUseless reports whether no rollback can use a point, or a user has removed the data that it keeps.
func isUseless(v *store.View, p *api.RestorePoint) bool {
	isAbandoned := p.State == api.PointReading && !p.OneOff || isOutdatedOneOff(v, p)
	return isAbandoned || releaseOf(v, p) == nil || slices.ContainsFunc(p.Volumes, func(part api.PointVolume) bool {
		if _, isMember := v.Nodes.Get(part.NodeID); !isMember {
			return true
		}
		// The leader also forgets an empty volume that no service mounts.
		vol, exists := v.Volumes.One(store.ByName, part.Name)
		return exists && vol.State == api.VolumeRemoving || !exists && part.Bytes > 0
	})
}

// expendable returns the complete points that a stack can do without, the oldest first.
func expendable(v *store.View, stack string) []*api.RestorePoint {
	needed := undoReleases(v, stack)
	return slices.DeleteFunc(completePoints(v, stack), func(p *api.RestorePoint) bool {
		return isInUse(v, p) || slices.Contains(needed, p.Release)
	})
}

// undoReleases returns the releases whose points a rollback may choose by default, now or after the next failure. A fix
// that has succeeded can still fail while it is watched, and then belongs to the trouble before it.
func undoReleases(v *store.View, stack string) (numbers []uint64) {
	all, last := releases.Of(v, stack), deployments.Last(v, stack)
	if current := releases.Last(v, stack); current != nil {
		numbers = append(numbers, current.Number)
	}
	for i, r := range all {
		mayFail := i+1 < len(all) && last != nil && last.Status.ID == all[i+1].Release.ID && last.Status.Phase != api.DeploymentFinished
		if i+1 == len(all) || mayFail && r.Standing.InTrouble {
			numbers = append(numbers, r.Standing.Undo)
		}
	}
	return numbers
}

// beforeLastDeployment returns the last of some points that a successful deployment has made, or nil. A healthy release
// can damage data, and neither failed fixes nor changes that make no point may remove the data from before it.
func beforeLastDeployment(v *store.View, points []*api.RestorePoint) *api.RestorePoint {
	for _, p := range slices.Backward(points) {
		if r := releaseThatMade(v, p); r != nil && r.Worked() {
			return p
		}
	}
	return nil
}

// releaseThatMade returns the release of the deployment that has made a point, or nil.
func releaseThatMade(v *store.View, p *api.RestorePoint) *api.StoredRelease {
	for _, r := range releases.Of(v, p.Stack) {
		if r.Release.ID == p.Deployment {
			return r
		}
	}
	return nil
}

// belongsToRollback reports whether a rollback has made a point. Such a point pushes out only those of other rollbacks,
// because the user may need an earlier point next, if the old code does not work with the present data.
func belongsToRollback(v *store.View, p *api.RestorePoint) bool {
	r := releaseThatMade(v, p)
	return r != nil && r.Type == api.ReleaseOfRollback
}

func withoutRollbacks(v *store.View, points []*api.RestorePoint) []*api.RestorePoint {
	return slices.DeleteFunc(slices.Clone(points), func(p *api.RestorePoint) bool { return belongsToRollback(v, p) })
}

// completePoints returns the points that count against the limits, which the point of a one-off command does not.
func completePoints(v *store.View, stack string) []*api.RestorePoint {
	return slices.DeleteFunc(madePoints(v, stack), func(p *api.RestorePoint) bool {
		return p.State != api.PointComplete || belongsToCommand(v, p)
	})
}

// surplus returns the points of a stack that are to be removed.
func surplus(v *store.View, stack string) (going []*api.RestorePoint) {
	for p := range v.RestorePoints.By(store.ByStack, stack) {
		if p.State != api.PointRemoving && !isInUse(v, p) && isUseless(v, p) {
			going = append(going, p)
		}
	}
	if len(going) > 0 {
		return going // The others are counted once these are gone.
	}
	complete := completePoints(v, stack)
	// The limits apply between deployments, because a rollback needs both its old point and a new one.
	if slices.ContainsFunc(complete, func(p *api.RestorePoint) bool { return isInUse(v, p) }) {
		return nil
	}
	for i, p := range complete {
		if i+1 < len(complete) && complete[i+1].Release == p.Release {
			return []*api.RestorePoint{p}
		}
	}
	spare := expendable(v, stack)
	going = withoutRollbacks(v, spare)[:max(0, len(withoutRollbacks(v, complete))-api.KeptPoints)]
	extra := beforeLastDeployment(v, withoutRollbacks(v, complete))
	going = slices.DeleteFunc(going, func(p *api.RestorePoint) bool { return p == extra })
	for _, p := range complete[:max(0, len(complete)-api.KeptPoints)] {
		if belongsToRollback(v, p) && slices.Contains(spare, p) {
			going = append(going, p)
		}
	}
	return going
}
