package volumes

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
)

// setBackups stores the records of all backup targets of a volume. The first target with a schedule, or else
// the first target, becomes the default target.
func (u *Use) setBackups(all []api.VolumeBackup) {
	v := u.Edit()
	v.Backup = nil
	v.OtherBackups = nil
	first := max(0, slices.IndexFunc(all, func(b api.VolumeBackup) bool { return b.Plan.Every > 0 }))
	unscheduled := 0
	for i, b := range all {
		switch {
		case i == first:
			v.Backup = &b
		case b.Plan.Every > 0:
			v.OtherBackups = append(v.OtherBackups, b)
		case unscheduled < backuprules.MaxUnscheduled:
			v.OtherBackups = append(v.OtherBackups, b)
			unscheduled++
		}
	}
}

// putBackup stores the record of one backup target. A target that is new or has no schedule is placed before
// the other unscheduled targets, so that a command without a TARGET argument uses the most recently used
// target.
func (u *Use) putBackup(b api.VolumeBackup) {
	all := u.Backups()
	i := slices.IndexFunc(all, func(o api.VolumeBackup) bool { return o.Plan.SameTarget(&b.Plan) })
	if i >= 0 && all[i].Plan.Every > 0 {
		all[i] = b
		u.setBackups(all)
		return
	}
	if i >= 0 {
		all = slices.Delete(all, i, i+1)
	}
	at := slices.IndexFunc(all, func(o api.VolumeBackup) bool { return o.Plan.Every == 0 })
	if at < 0 {
		at = len(all)
	}
	u.setBackups(slices.Insert(all, at, b))
}

// editBackups applies a change to the record of each backup target of the volume.
func (u *Use) editBackups(change func(*api.VolumeBackup)) {
	all := u.Backups()
	for i := range all {
		change(&all[i])
	}
	u.setBackups(all)
}

// suspendPruning turns off the pruning of old backups when a volume's data has been replaced or lost. Backups
// of the new data must not push out backups of the previous data until a user confirms that.
func (u *Use) suspendPruning() {
	if !u.Created {
		return
	}
	u.editBackups(func(b *api.VolumeBackup) {
		prunesGroup := func(o *Use) bool {
			other := o.BackupTo(&b.Plan)
			return other != nil && (other.Plan.Keep > 0 || !other.EarlierAt.IsZero())
		}
		if b.Plan.Keep > 0 || b.EarlierAt.IsZero() && slices.ContainsFunc(slices.Concat(BackupGroupOf(u), u.with, u.savedWith), prunesGroup) {
			b.Plan.Keep = 0
			b.EarlierAt = b.At
		}
	})
}

// EndSchedules removes the backup schedule of the target with the given URL, or of all targets if url is empty.
func (u *Use) EndSchedules(url string) {
	u.editBackups(func(b *api.VolumeBackup) {
		if url == "" || api.SameBackupURL(url, b.Plan.Target.URL) {
			b.Plan.Every = 0
			b.Problem = ""
			b.PruneProblem = ""
		}
	})
}

// backupFailed records why a scheduled backup failed.
func (u *Use) backupFailed(op *api.VolumeOperation, why string, now time.Time) {
	u.editBackups(func(b *api.VolumeBackup) {
		if b.Plan.SameTarget(op.Backup) && b.Plan.Every > 0 {
			b.FailedAt = now
			b.Problem = why
		}
	})
}

// BackupsRemoved records that a node has removed backups from a backup target. The result r lists the
// remaining backups.
func (u *Use) BackupsRemoved(plan *api.BackupPlan, nodeID string, r api.JobResult) {
	var newest time.Time
	for _, s := range r.Snapshots {
		if s.At.After(newest) {
			newest = s.At
		}
	}
	u.editBackups(func(b *api.VolumeBackup) {
		if !b.Plan.SameTarget(plan) {
			return
		}
		isChanged := func(l api.BackupLocation) bool { return l.NodeID == nodeID || l.Repository == r.Repository.ID }
		if len(b.Locations) == 0 || isChanged(b.Locations[len(b.Locations)-1]) {
			b.Shrunk = r.Repository.Shrunk
			if r.Repository.Pruned {
				b.PruneProblem = ""
			}
		}
		b.At = newest
		var remaining []api.BackupLocation
		for _, l := range b.Locations {
			if isChanged(l) {
				l.At = newest
			}
			if l.At.After(b.At) {
				b.At = l.At
			}
			if !isChanged(l) || len(r.Snapshots) > 0 {
				remaining = append(remaining, l)
			}
		}
		b.Locations = remaining
	})
	isUnused := func(b api.VolumeBackup) bool { return b.At.IsZero() && b.Plan.Every == 0 }
	u.setBackups(slices.DeleteFunc(u.Backups(), isUnused))
}

// withLocation appends a backup location to a list, and removes earlier entries for the same node or the same
// repository.
func withLocation(all []api.BackupLocation, latest api.BackupLocation) []api.BackupLocation {
	others := slices.DeleteFunc(slices.Clone(all), func(l api.BackupLocation) bool {
		return l.NodeID == latest.NodeID || l.Repository != "" && l.Repository == latest.Repository
	})
	return append(others, latest)
}

// ScheduledTo returns the target URLs of a volume's backup schedules.
func (u *Use) ScheduledTo() (urls []string) {
	for _, b := range u.Backups() {
		if b.Plan.Every > 0 {
			urls = append(urls, b.Plan.Target.URL)
		}
	}
	return urls
}
