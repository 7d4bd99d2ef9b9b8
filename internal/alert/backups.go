package alert

import "shoal/internal/api"

// These kinds are separate from kindBackup, so that an alert that lasts does not hide a new one.
const (
	kindBackupPrune  = "backup-prune"
	kindBackupShrunk = "backup-shrunk"
)

// ofBackups returns at most one condition of each kind for a volume, however many targets have it.
func (f facts) ofBackups(v api.VolumeStatus) (all []condition) {
	seen := map[string]bool{}
	add := func(kind, summary, reason string) {
		if !seen[kind] {
			seen[kind] = true
			all = append(all, condition{Alert: alert(kind, v.Name, summary, reason, "volume inspect --pretty "+v.Name)})
		}
	}
	for _, b := range v.BackupsInUse(f.now) {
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
		if b.Shrunk != "" {
			add(kindBackupShrunk, "volume "+v.Name+" may have lost data, so its old backups are kept", b.Shrunk)
		}
		if b.PruneProblem != "" {
			add(kindBackupPrune, "old backups of "+name+" cannot be removed", b.PruneProblem)
		}
	}
	return all
}
