package volumes

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// The scheduler in package backups decides when a backup is due. This file says whether the volume can begin it.

// IdleSchedules returns the targets with a schedule of a volume that is ready for a backup. The target that has waited
// longest comes first, so that a target with a short interval does not starve the others.
func IdleSchedules(v *store.View, vol *api.Volume) []api.VolumeBackup {
	if vol.Backup == nil || !isReadyForBackup(vol) || !(NodeView{view: v}).Up(vol.Home) {
		return nil
	}
	all := slices.DeleteFunc(vol.Backups(), func(b api.VolumeBackup) bool { return b.Plan.Every == 0 })
	slices.SortStableFunc(all, func(a, b api.VolumeBackup) int { return lastAttempt(&a).Compare(lastAttempt(&b)) })
	return all
}

func isReadyForBackup(vol *api.Volume) bool {
	awaitsCheck := vol.Unverified && vol.Type != api.DataHostPath
	// The planner runs no backup of a volume that waits for a restore, so the operation would never end.
	return vol.Created && vol.State == api.VolumeReady && vol.Operation == nil && !awaitsCheck && !vol.Awaited
}

func lastAttempt(b *api.VolumeBackup) time.Time {
	if b.FailedAt.After(b.DueFrom) {
		return b.FailedAt
	}
	return b.DueFrom
}

// BeginScheduledBackup begins the backup of a volume, unless the volume has changed since the survey or its group is busy.
func (s *Survey) BeginScheduledBackup(tx *store.Tx, name string, plan api.BackupPlan, now time.Time) error {
	u := s.Volume(name)
	if stored, exists := tx.Volumes.Get(u.ID); !exists || stored.Version != u.Version {
		return nil
	}
	u.Follow()
	if !isReadyForBackup(u.Volume) || u.isInOtherBackup() || s.yieldsToEvacuation(GroupOf(u), now) {
		return nil
	}
	u.BeginBackup(api.VolumeOperation{ID: api.NewID(), Backup: &plan, Scheduled: true}, now)
	return u.Put(tx)
}

// evacuationGap is the time between two scheduled backups in which a group can begin to leave its node.
const evacuationGap = 10 * time.Second

// yieldsToEvacuation keeps backups that take longer than their interval from blocking a drain or a reboot.
func (s *Survey) yieldsToEvacuation(g Group, now time.Time) bool {
	wasJustBusy := func(u *Use) bool {
		return u.Operation != nil || u.Outcome != nil && now.Sub(u.Outcome.At).Abs() < evacuationGap
	}
	return s.mustEvacuate(g) && slices.ContainsFunc(g, wasJustBusy)
}
