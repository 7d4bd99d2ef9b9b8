package alert

import (
	"slices"

	"shoal/internal/api"
)

// These kinds are separate from kindBackup, so that an alert that lasts does not hide a new one.
const (
	kindBackupIncomplete = "backup-incomplete"
	kindBackupPrune      = "backup-prune"
	kindBackupShrunk     = "backup-shrunk"
)

// ofBackups returns at most one condition of each kind for a volume, however many targets have it.
func (f facts) ofBackups(v api.VolumeStatus) (all []condition) {
	for _, b := range v.BackupsInUse(f.now) {
		add := func(kind, summary, reason string) {
			all = withTarget(all, alert(kind, v.Name, summary, reason, "volume inspect --pretty "+v.Name), b.Target)
		}
		name := "volume " + v.Name
		if len(v.Backups) > 1 {
			name += " to " + b.Target
		}
		switch {
		case b.Problem != "":
			add(kindBackup, "the backup of "+name+" fails", b.Problem)
		case b.Overdue(f.now) && b.At.IsZero():
			add(kindBackup, "the backup of "+name+" is overdue", "all its backups were removed")
		case b.Overdue(f.now):
			add(kindBackup, "the backup of "+name+" is overdue", "the last one is of "+b.At.UTC().Format(timeFormat))
		}
		if b.Incomplete && b.Every > 0 { // without a schedule, the command has shown the warning
			add(kindBackupIncomplete, "the backup of "+name+" leaves out files", b.Warning)
		}
		if b.Shrunk != "" {
			add(kindBackupShrunk, "volume "+v.Name+" may have lost data, so its old backups are kept", b.Shrunk)
		}
		if b.PruneProblem != "" {
			add(kindBackupPrune, "old backups of "+name+" cannot be removed", b.PruneProblem)
		}
	}
	return all
}

// withTarget adds the alert about one target. A further target joins the alert of the same kind, and
// changes its occasion, so that a target which has failed for days does not hide a new failure.
func withTarget(all []condition, a api.Alert, target string) []condition {
	i := slices.IndexFunc(all, func(c condition) bool { return c.Kind == a.Kind })
	if i < 0 {
		return append(all, condition{Alert: a})
	}
	joined := &all[i]
	joined.Occasion += target + ";"
	joined.Reason += "; " + a.Reason
	if joined.Summary != a.Summary {
		joined.Summary += "; " + a.Summary
	}
	return all
}
