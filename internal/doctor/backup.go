package doctor

import "time"

// backup warns if the last cluster backup is older than the configured backup interval.
func (f *findings) backup(b Backup, now time.Time) {
	const todo = `run "shoal backup save FILE" on a manager to save a backup, and find out why the regular backup did not run`
	switch age := now.Sub(b.Last); {
	case b.Every == 0 && b.Last.IsZero():
	case b.Last.IsZero():
		f.warn(CheckBackup, "cluster", "was never backed up, but should be backed up every "+formatDuration(b.Every), todo)
	case b.Every > 0 && age > b.Every:
		f.warn(CheckBackup, "cluster", "was last backed up "+formatDuration(age)+" ago, but should be backed up every "+formatDuration(b.Every), todo)
	default:
		f.ok(CheckBackup, "cluster", "was backed up "+formatDuration(age)+" ago")
	}
}
