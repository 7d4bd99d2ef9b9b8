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
	_, all, err := listBackups(ctx, c, volumes.NewSurvey(c.View()), source, r)
	if err != nil {
		return r, err
	}
	_, found := holderOf(all, "")
	if found.ID == "" {
		return r, refuse("volume %s has no backup up to %s", source, r.At.UTC().Format(timeFormat))
	}
	r.Snapshot, r.At = found.ID, time.Time{}
	return r, nil
}

// checkNoGap returns an error if a time is in a gap, so that the data that the nodes have found for it is too old. Only the
// cluster knows of a gap while the target accepts no moment.
func checkNoGap(v *store.View, plan *api.BackupPlan, volume string, at time.Time, all []listing) error {
	_, found := holderOf(all, "")
	offer := moments.Offer{ID: found.ID, Until: found.At}
	if at.IsZero() || found.ID == "" || offer.StandsFor(at) {
		return nil
	}
	for t := range v.FullBackupTargets.All() {
		if t.Continuous == nil || !plan.SameTarget(&api.BackupPlan{Target: t.Plan.Target}) {
			continue
		}
		for _, g := range t.Continuous.Timeline.Gaps {
			if g.Contains(at) && g.AffectsVolume(volume) {
				gap := &moments.GapError{Gap: g}
				return refuse("%v", gap.Refusal(at, "--backup", offer))
			}
		}
	}
	return nil
}
