package volumeapi

import (
	"cmp"
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// checkAt returns an error if a request has a time that the nodes would ignore.
func checkAt(c *control.Control, r api.BackupRequest) error {
	switch {
	case r.At.IsZero():
		return nil
	case r.Snapshot != "":
		return control.Invalid("--at and --backup cannot be combined: each of them chooses the backup")
	}
	return c.View().RequireVersion(api.Version07, "--at")
}

// resolveAt replaces the time in a request with the ID of the backup or the moment that stands for it. So all members of a
// group, and a new leader, restore the same data.
func resolveAt(ctx context.Context, c *control.Control, name string, r api.BackupRequest) (api.BackupRequest, error) {
	if r.At.IsZero() {
		return r, nil
	}
	source := cmp.Or(r.Source, name)
	plan, all, err := listBackups(ctx, c, volumes.NewSurvey(c.View()), source, r)
	if err != nil {
		return r, err
	}
	_, found := holderOf(all, "")
	if found.ID == "" {
		return r, refuse("volume %s has no backup up to %s", source, r.At.UTC().Format(timeFormat))
	}
	if gap, isInGap := gapAt(c.View(), plan, source, r.At); isInGap && r.At.Sub(found.At) > api.MomentAccuracy {
		return r, refuse("--at %s: %v; choose a time outside the gap, or accept older data with --at %s",
			r.At.UTC().Format(timeFormat), &moments.GapError{Gap: gap}, found.ID)
	}
	r.Snapshot, r.At = found.ID, time.Time{}
	return r, nil
}

// gapAt returns the gap that a volume has at a time. Only the cluster knows of a gap while the target accepts no moment.
func gapAt(v *store.View, plan *api.BackupPlan, volume string, at time.Time) (_ api.TimelineGap, isInGap bool) {
	for t := range v.FullBackupTargets.All() {
		if t.Continuous == nil || !plan.SameTarget(&api.BackupPlan{Target: t.Plan.Target}) {
			continue
		}
		for _, g := range t.Continuous.Timeline.Gaps {
			if g.Contains(at) && g.AffectsVolume(volume) {
				return g, true
			}
		}
	}
	return api.TimelineGap{}, false
}
