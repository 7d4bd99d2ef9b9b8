package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"shoal/internal/api"
)

// volumeBackups warns of backups that fail, are overdue, are not pruned, or would be lost with the data.
func (f *findings) volumeBackups(v api.VolumeStatus, now time.Time) {
	targets := v.BackupsInUse(now)
	for _, b := range targets {
		to, args := "", v.Name
		if len(targets) > 1 {
			to = " to " + b.Target
			args += " " + b.Target
		}
		isStale := b.Every == 0 && now.Sub(v.LastBackup()) > api.RecentBackup && len(v.Services) > 0
		switch {
		case b.Problem != "":
			f.warn(CheckVolumes, v.Name, "its last backup"+to+" failed: "+oneLine(b.Problem), `remove the cause, then try with "shoal volume backup `+args+`"`)
		case b.At.IsZero():
			f.warn(CheckVolumes, v.Name, "all its backups in "+b.Target+" were removed", `"shoal volume backup `+args+`" makes a new one`)
		case b.Overdue(now), isStale:
			f.warn(CheckVolumes, v.Name, "was last backed up"+to+" "+span(now.Sub(b.At))+" ago", `"shoal volume backup --every 1d `+args+`" does it now, and each day`)
		case b.Warning != "":
			f.warn(CheckVolumes, v.Name, "its last backup"+to+" had a warning: "+oneLine(b.Warning), `remove the cause, then try with "shoal volume backup `+args+`"`)
		}
		if why, remedy := v.NotPruned(b); why != "" {
			f.warn(CheckVolumes, v.Name, "backups in "+b.Target+": "+oneLine(why)+", so none is removed any more", remedy)
		}
		f.backupsLeftBehind(v, b)
	}
	isElsewhere := func(b api.BackupStatus) bool {
		return !slices.ContainsFunc(b.Locations, func(l api.BackupLocationStatus) bool { return l.Node == v.Node && l.Storage == api.StorageOfData })
	}
	if len(targets) > 0 && !slices.ContainsFunc(targets, isElsewhere) {
		f.warn(CheckVolumes, v.Name, fmt.Sprintf("its backups in %s are on the same disk of node %s as its data, and would be lost with it", targets[0].Target, v.Node),
			`add a target on another disk or host: "shoal volume backup --every 1d --keep 14 `+v.Name+` TARGET"`)
	}
}

// backupsLeftBehind warns of backups in a directory of a node that is not the volume's home any more.
func (f *findings) backupsLeftBehind(v api.VolumeStatus, b api.BackupStatus) {
	for _, l := range b.Locations {
		if l.Node == v.Node || l.Removed || l.Storage == api.StorageNetwork {
			continue
		}
		f.warn(CheckVolumes, v.Name,
			fmt.Sprintf("its backups in %s up to %s are on node %s, not on its home node %s", b.Target, l.At.UTC().Format(time.DateTime+" MST"), l.Node, v.Node),
			`"shoal volume backups `+v.Name+`" lists them; --keep does not apply to them, so remove them with "shoal volume backup-rm" once there are enough new ones`)
	}
}

// volumesWithoutBackups warns once of all volumes that were never backed up.
func (f *findings) volumesWithoutBackups(names []string) {
	const most = 5
	if len(names) == 0 {
		return
	}
	if len(names) > most {
		names = append(names[:most], fmt.Sprintf("%d more", len(names)-most))
	}
	f.warn(CheckVolumes, "backups", "none was ever made of "+strings.Join(names, ", "), `"shoal volume backup --every 1d --keep 14 VOLUME TARGET" makes one each day`)
}
