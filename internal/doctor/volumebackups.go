package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// volumeBackups warns about volume backups that fail, are overdue, are not being pruned, or would be lost
// together with the volume's data.
func (f *findings) volumeBackups(v api.VolumeStatus, now time.Time) {
	targets := v.BackupsInUse(now)
	for _, b := range targets {
		to, args := "", v.Name
		if len(targets) > 1 {
			to = " to " + b.Target
			args += " " + b.Target
		}
		isStale := b.Every == 0 && min(now.Sub(v.LastBackup()), now.Sub(v.FullBackupAt)) > api.RecentBackup && len(v.Services) > 0
		switch {
		case b.Problem != "":
			f.warn(CheckVolumes, v.Name, "the volume's last backup"+to+" failed: "+oneLine(b.Problem), `fix the cause, then retry with "shoal volume backup `+
				args+`"`)
		case b.At.IsZero():
			f.warn(CheckVolumes, v.Name, "all backups of the volume in "+b.Target+" were removed", `run "shoal volume backup `+args+`" to create a new backup`)
		case b.Overdue(now), isStale:
			f.warn(CheckVolumes, v.Name, "the volume was last backed up"+to+" "+formatDuration(now.Sub(b.At))+" ago", `run "shoal volume backup --every 1d `+
				args+`" to back up the volume now and once a day`)
		case b.Warning != "":
			f.warn(CheckVolumes, v.Name, "the volume's last backup"+to+" had a warning: "+oneLine(b.Warning), `fix the cause, then retry with "shoal volume backup `+
				args+`"`)
		}
		if why, remedy := v.NotPruned(b); why != "" {
			f.warn(CheckVolumes, v.Name, "backups in "+b.Target+": "+oneLine(why)+", so old backups are no longer removed", remedy)
		}
		f.backupsLeftBehind(v, b)
	}
	isElsewhere := func(b api.BackupStatus) bool {
		return !slices.ContainsFunc(b.Locations, func(l api.BackupLocationStatus) bool { return l.Node == v.Node && l.Storage == api.StorageOfData })
	}
	if len(targets) > 0 && !slices.ContainsFunc(targets, isElsewhere) {
		f.warn(CheckVolumes, v.Name, fmt.Sprintf("the volume's backups in %s are on the same disk of node %s as the volume's "+
			"data, and would be lost together with the data", targets[0].Target, v.Node),
			`add a backup target on another disk or host: "shoal volume backup --every 1d --keep 14 `+v.Name+` TARGET"`)
	}
}

// backupsLeftBehind warns about backups in a directory on a node that is no longer the volume's home node (primary).
func (f *findings) backupsLeftBehind(v api.VolumeStatus, b api.BackupStatus) {
	for _, l := range b.Locations {
		if l.Node == v.Node || l.Removed || l.Storage == api.StorageNetwork {
			continue
		}
		f.warn(
			CheckVolumes,
			v.Name,
			fmt.Sprintf(
				"the volume's backups in %s up to %s are on node %s, not on its home node %s",
				b.Target,
				l.At.UTC().Format(time.DateTime+" MST"),
				l.Node,
				v.Node,
			),
			`"shoal volume backups `+v.Name+`" lists these backups; --keep does not apply to them, so remove them with "shoal volume backup-rm" once there are enough new backups`,
		)
	}
}

// volumesWithoutBackups adds a single warning that lists the volumes that were never backed up.
func (f *findings) volumesWithoutBackups(names []string, backup Backup) {
	if len(names) == 0 {
		return
	}
	f.warn(
		CheckVolumes,
		"backups",
		"these volumes were never backed up: "+firstNames(names),
		backup.advice()+"; the label "+api.BackupLabel+"=false marks a volume that needs no backup",
	)
}

// advice says how to back up a volume that has no recent backup.
func (b Backup) advice() string {
	if i := slices.IndexFunc(b.Targets, isScheduled); i >= 0 {
		return `wait for the next scheduled backup, or run "shoal backup save --all ` + b.Targets[i].Target + `" now`
	}
	return backUpEverything
}

func isScheduled(s api.FullBackupStatus) bool { return s.Every > 0 }

const backUpEverything = `run "shoal backup save --all --every 1d TARGET" to back up everything once a day`
