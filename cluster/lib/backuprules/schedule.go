// Package backuprules has the rules that all backups follow, whether they are of a whole cluster or of one volume: when
// the next backup is due, which history a backup belongs to, and which backups are kept. All its functions are pure.
package backuprules

import "time"

// These limits apply to the backups of a cluster, and to those of each volume.
const (
	// MinPassphrase is the minimum length in bytes of the passphrase for a new backup.
	MinPassphrase = 8
	// MinEvery is the shortest interval of a schedule.
	MinEvery = 10 * time.Second
	// MaxSchedules and MaxUnscheduled limit the targets with and without a schedule that the cluster's state records.
	MaxSchedules, MaxUnscheduled = 8, 4
)

const (
	// A failed run is repeated after firstRetry, and then after growing delays. Each attempt may pause services.
	firstRetry, lastRetry = 15 * time.Minute, 2 * time.Hour
	// clockSkew is the largest difference between the clocks of two leaders that is considered normal.
	clockSkew = time.Minute
)

// Schedule is the state of work that repeats at an interval.
type Schedule struct {
	Every time.Duration
	// DueFrom is when the last successful run began.
	DueFrom time.Time
	// FailedAt is when the last run ended, if it has failed.
	FailedAt time.Time
}

// Next returns when the next run begins. The result may be in the past.
func (s Schedule) Next(now time.Time) time.Time {
	// A stored time in the future means that the clock was set back, and must not delay the run.
	isValid := func(at time.Time) bool { return !at.IsZero() && at.Sub(now) <= clockSkew }
	due := s.DueFrom.Add(s.Every)
	switch {
	case isValid(s.FailedAt):
		// Waiting as long as the run is already overdue doubles the delay after each failure.
		return s.FailedAt.Add(min(s.Every, max(firstRetry, s.FailedAt.Sub(due)), lastRetry))
	case isValid(s.DueFrom):
		return due
	}
	return now
}
