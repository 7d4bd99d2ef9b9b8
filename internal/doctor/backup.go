package doctor

import (
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// backup warns if the last cluster backup is older than the configured backup interval.
func (f *findings) backup(b Backup, now time.Time) {
	for _, s := range b.Targets {
		f.fullBackups(s, now)
		f.continuousBackup(s, now)
		f.verifications(s, now)
	}
	const todo = `run "shoal backup save --all TARGET" to save a backup, and find out why the regular backup did not run`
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

// continuousBackup warns about gaps, and about volumes whose changes are stored less often than usual.
func (f *findings) continuousBackup(s api.FullBackupStatus, now time.Time) {
	c := s.Continuous
	if c == nil {
		return
	}
	problems := health.ContinuousProblems(c, now)
	for _, p := range problems {
		f.warn(CheckBackup, s.Target, oneLine(p.String()), `fix the cause, and the backup continues automatically; "shoal backup ls" shows its timeline`)
	}
	for _, slow := range c.Slow {
		f.warn(CheckBackup, s.Target, oneLine(health.DescribeSlow(slow)), "expect to lose the writes of that time with the server, or remove the cause")
	}
	switch {
	case len(problems) > 0:
	case c.Timeline.Until.IsZero() || len(c.Timeline.OpenGaps()) > 0:
		f.ok(CheckBackup, s.Target, "the continuous backup is storing the first copy of new data")
	default:
		f.ok(CheckBackup, s.Target, "the continuous backup is up to date, and covers the last "+formatDuration(now.Sub(c.Timeline.Since).Round(time.Second)))
	}
}

// fullBackups warns about a target whose last full backup has failed, is incomplete, or is late.
func (f *findings) fullBackups(s api.FullBackupStatus, now time.Time) {
	o := s.Outcome
	if o == nil || s.Every == 0 && now.Sub(o.At) > api.RecentBackup {
		return
	}
	again := `fix the cause, then run "shoal backup save --all ` + s.Target + `"`
	switch {
	case o.Backup == nil:
		f.warn(CheckBackup, s.Target, "the last backup failed: "+oneLine(o.Error), again)
	case !o.IsComplete():
		f.warn(CheckBackup, s.Target, "the last backup lacks "+oneLine(strings.Join(o.Backup.Missing, "; ")), again)
	case s.IsLate(now):
		f.warn(CheckBackup, s.Target, "the last backup is "+formatDuration(now.Sub(s.CompleteAt))+" old, but one is due every "+formatDuration(s.Every),
			`"shoal backup ls" shows what the backup is waiting for`)
	}
	if o.Damage != "" {
		f.warn(CheckBackup, s.Target, "has damaged data: "+oneLine(o.Damage), `check its disk, then run "shoal backup save --all --verify `+s.Target+`"`)
	}
	if o.ReadBackProblem != "" {
		f.warn(CheckBackup, s.Target, "cannot be read back, so a restore may fail: "+oneLine(o.ReadBackProblem), again)
	}
	if o.PruneProblem != "" {
		f.warn(CheckBackup, s.Target, "old backups cannot be removed: "+oneLine(o.PruneProblem), again)
	}
	for _, warning := range o.Warnings {
		f.warn(CheckBackup, s.Target, oneLine(warning), "if this matters for your data, "+again)
	}
}
