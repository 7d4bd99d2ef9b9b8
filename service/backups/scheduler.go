package backups

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// This file has the scheduler for full backups, volume backups and verifications.

// maxSleep limits the wait for a schedule, because a timer does not notice when the clock is changed.
const maxSleep = time.Minute

// scheduled is work that repeats at an interval, and is not running.
type scheduled struct {
	backuprules.Schedule
	// begin stores the request for one run. It stores nothing if its record has changed, or other work must end first.
	begin func(tx *store.Tx, now time.Time) error
}

// startDue begins the scheduled work that is due, and returns when to look again, or 0 if only a change matters.
func (l leader) startDue(ctx context.Context) (wait time.Duration) {
	v := l.View()
	if isRestoringCluster(v) {
		return 0
	}
	for _, s := range slices.Concat(fullBackupSchedules(v), volumeSchedules(v), verificationSchedules(v)) {
		now := l.Now().UTC()
		left := s.Next(now).Sub(now)
		if left <= 0 {
			left = backuprules.MinEvery
			err := l.Store.Update(ctx, func(tx *store.Tx) error { return s.begin(tx, now) })
			if err != nil && ctx.Err() == nil {
				l.Log.Log(store.LogLevel(err), "cannot start a scheduled backup or verification", zap.Error(err))
				left = retryDelay
			}
		}
		wait = min(cmp.Or(wait, maxSleep), left)
	}
	return wait
}

func fullBackupSchedules(v *store.View) (all []scheduled) {
	for t := range v.FullBackupTargets.All() {
		if t.Plan.Every == 0 || t.Run != nil {
			continue
		}
		s := backuprules.Schedule{Every: t.Plan.Every, DueFrom: t.DueFrom}
		if o := t.Outcome; o != nil && (!o.IsComplete() || o.Damage != "") {
			s.FailedAt = o.At
		}
		all = append(all, scheduled{s, func(tx *store.Tx, now time.Time) error {
			if hasChanged(tx, t) {
				return nil
			}
			next := api.Clone(t)
			next.Run = &api.FullBackupRun{ID: api.NewID(), Request: t.Plan, Since: now, Scheduled: true}
			next.Run.Request.TakeOver = false // The user has decided that only for the first backup.
			return tx.Put(next)
		}})
	}
	return all
}

func volumeSchedules(v *store.View) (all []scheduled) {
	var survey *volumes.Survey // A survey reads all tasks with volumes, so it is made only once a backup is due.
	for vol := range v.Volumes.All() {
		for _, b := range volumes.IdleSchedules(v, vol) {
			s := backuprules.Schedule{Every: b.Plan.Every, DueFrom: b.DueFrom, FailedAt: b.FailedAt}
			all = append(all, scheduled{s, func(tx *store.Tx, now time.Time) error {
				if survey == nil {
					survey = volumes.NewSurvey(v)
				}
				return survey.BeginScheduledBackup(tx, vol.Name, b.Plan, now)
			}})
		}
	}
	return all
}

func verificationSchedules(v *store.View) (all []scheduled) {
	for t := range v.FullBackupTargets.All() {
		if t.Verification == nil || t.Verification.Plan == nil || t.Verification.Run != nil {
			continue
		}
		r := *t.Verification.Plan
		r.FullBackupAccess = accessOf(t)
		s := backuprules.Schedule{Every: r.Every, DueFrom: t.Verification.DueFrom}
		all = append(all, scheduled{s, func(tx *store.Tx, now time.Time) error {
			if hasChanged(tx, t) || checkNoVerification(&tx.View) != nil {
				return nil
			}
			return beginVerification(tx, api.NewID(), r, now)
		}})
	}
	return all
}

func hasChanged(tx *store.Tx, t *api.FullBackupTarget) bool {
	stored, exists := tx.FullBackupTargets.Get(t.ID)
	return !exists || stored.Version != t.Version
}
