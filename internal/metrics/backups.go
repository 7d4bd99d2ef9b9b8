package metrics

import (
	"cmp"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// distinctTargets returns one target for each URL, because a repeated series fails the whole scrape. Two S3 servers can
// have the same URL. A target with a schedule is preferred, and then the one whose last backup is older.
func distinctTargets(all []*api.FullBackupTarget) []*api.FullBackupTarget {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b *api.FullBackupTarget) int {
		return cmp.Or(
			cmp.Compare(a.Plan.Target.URL, b.Plan.Target.URL),
			cmp.Compare(flag(a.Plan.Every == 0), flag(b.Plan.Every == 0)),
			a.CompleteAt.Compare(b.CompleteAt),
		)
	})
	return slices.CompactFunc(sorted, func(a, b *api.FullBackupTarget) bool { return a.Plan.Target.URL == b.Plan.Target.URL })
}

func (s sink) backupTarget(t api.FullBackupStatus) {
	gauge := func(name, help string, value float64, labels ...string) {
		s.gauge(name, help, value, append([]string{"target", t.Target}, labels...)...)
	}
	if o := t.Outcome; o != nil {
		gauge("shoal_backup_timestamp_seconds", "Time of the last complete full backup.", unixSeconds(t.CompleteAt))
		gauge("shoal_backup_failed", "Whether the last full backup failed, was incomplete or found damaged data.",
			flag(!o.IsComplete() || o.Damage != ""))
	}
	if t.Every > 0 {
		gauge("shoal_backup_interval_seconds", "Time between scheduled full backups.", t.Every.Seconds())
	}
	if t.Verification == nil {
		return
	}
	for _, v := range t.Verification.Stacks {
		gauge("shoal_backup_verify_timestamp_seconds", "Time at which a stack last passed a verification.", unixSeconds(v.PassedAt), "stack", v.Stack)
		gauge("shoal_backup_verify_failed", "Whether a stack did not pass its last verification.", flag(!v.Result.HasPassed()), "stack", v.Stack)
		gauge("shoal_backup_verify_duration_seconds", "Time that the restore took in a stack's last verification.", v.Duration.Seconds(), "stack", v.Stack)
	}
}

// backupsOf returns the status of each target that has a volume's own backups, or full backups with the volume. If a
// target has both, the volume's own schedule counts.
func backupsOf(v api.VolumeStatus, targets []*api.FullBackupTarget, now time.Time) []api.BackupStatus {
	all := slices.Clone(v.Backups)
	for _, t := range targets {
		at, _ := health.StoredUntil(t, &v, now)
		if at.IsZero() {
			continue
		}
		full := api.BackupStatus{Target: t.Plan.Target.URL, Every: t.Plan.Every, At: at}
		if t.Outcome != nil && !t.Outcome.IsComplete() {
			full.Problem = cmp.Or(t.Outcome.Error, "the backup is incomplete")
		}
		i := slices.IndexFunc(all, func(b api.BackupStatus) bool { return b.Target == full.Target })
		switch {
		case i < 0:
			all = append(all, full)
		case all[i].Every == 0:
			if all[i].At.After(at) {
				full.At = all[i].At
			}
			all[i] = full
		}
	}
	return all
}
