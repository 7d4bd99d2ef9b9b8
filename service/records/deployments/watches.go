package deployments

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// WatchFor is how long after its success a deployment still fails if its tasks keep crashing.
const WatchFor = 5 * time.Minute

// CompletedBy returns the IDs of a deployment and of those that it has superseded, because it completes their updates.
func CompletedBy(v *store.View, d *api.StoredDeployment) (ids []string) {
	for _, earlier := range slices.Backward(Of(v, d.Status.Stack)) {
		if earlier.ID != d.ID && earlier.Status.Result != api.ReleaseSuperseded {
			break
		}
		ids = append(ids, earlier.Status.ID)
	}
	return ids
}

// ConfirmedBy returns the release that a successful deployment has completed without making a release itself, or nil.
func ConfirmedBy(v *store.View, d *api.StoredDeployment) *api.StoredRelease {
	if d.Status.Release != 0 {
		return nil
	}
	ids := CompletedBy(v, d)
	for _, r := range slices.Backward(releases.Of(v, d.Status.Stack)) {
		if r.Release.ID != d.Status.ID && slices.Contains(ids, r.Release.ID) {
			return r
		}
	}
	return nil
}

// Watches returns the watches of a deployment that have not ended: those that it continues, and then its own.
func Watches(v *store.View, d *api.StoredDeployment, now time.Time) []api.EarlierWatch {
	if d.Crash != nil {
		return nil
	}
	watches := slices.Clone(d.Earlier)
	if d.Status.Phase == api.DeploymentWatching && len(d.Watched) > 0 {
		own := api.EarlierWatch{Release: d.Status.ID, Services: d.Watched, Version: d.Version, EndedAt: d.Status.EndedAt}
		own.CrashedBefore = d.CrashedBefore
		if confirmed := ConfirmedBy(v, d); confirmed != nil {
			own.Release = confirmed.Release.ID
		}
		watches = append(watches, own)
	}
	return slices.DeleteFunc(watches, func(w api.EarlierWatch) bool { return now.Sub(w.EndedAt) >= WatchFor })
}
