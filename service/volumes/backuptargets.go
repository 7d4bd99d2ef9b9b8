package volumes

import (
	"slices"
	"time"

	"shoal/internal/api"
)

// maxUnscheduled bounds the further targets without a schedule that a volume remembers, with their credentials.
const maxUnscheduled = 4

// setBackups stores the records of all targets. The first one with a schedule, or else the first one, becomes
// the default target. That is the only one that an older manager keeps.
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
		case unscheduled < maxUnscheduled:
			v.OtherBackups = append(v.OtherBackups, b)
			unscheduled++
		}
	}
}

// putBackup stores the record of one target. A target that is new or has no schedule goes before the others
// without a schedule, so that a command without a TARGET means the one that was used last.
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

// editBackups changes the record of each target.
func (u *Use) editBackups(change func(*api.VolumeBackup)) {
	all := u.Backups()
	for i := range all {
		change(&all[i])
	}
	u.setBackups(all)
}

// spareBackups is for a volume that goes on with other data, or with none: backups of that must not
// displace those of the earlier data until a user says so.
func (u *Use) spareBackups() {
	if !u.Created {
		return
	}
	u.editBackups(func(b *api.VolumeBackup) {
		if b.Plan.Keep > 0 {
			b.Plan.Keep = 0
			b.EarlierAt = b.At
		}
	})
}

// EndSchedules ends the schedule of the target with a URL, or of all targets if url is "".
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

// BackupsRemoved records that a node has removed backups from a target. r has the remaining backups.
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

// noteLocations records the home as the node that has the backups in a directory, if an earlier release made
// them. After a move, nothing else would tell where they are.
func (u *Use) noteLocations() {
	isUnknown := func(b api.VolumeBackup) bool { return b.Plan.IsDirectory() && len(b.Locations) == 0 && !b.At.IsZero() }
	if u.Home == "" || !slices.ContainsFunc(u.Backups(), isUnknown) {
		return
	}
	u.editBackups(func(b *api.VolumeBackup) {
		if isUnknown(*b) {
			b.Locations = []api.BackupLocation{{NodeID: u.Home, At: b.At}}
		}
	})
}

// withLocation returns the locations with a new one at the end. It replaces those that are the same directory.
func withLocation(all []api.BackupLocation, latest api.BackupLocation) []api.BackupLocation {
	others := slices.DeleteFunc(slices.Clone(all), func(l api.BackupLocation) bool {
		return l.NodeID == latest.NodeID || l.Repository != "" && l.Repository == latest.Repository
	})
	return append(others, latest)
}
