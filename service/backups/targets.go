package backups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Save starts a full backup. Its schedule and its retention apply from when it has been saved.
func Save(ctx context.Context, c *control.Control, open Opener, r api.FullBackupRequest) (api.Started, error) {
	started := api.Started{ID: api.NewID()}
	v := c.View()
	if err := cmp.Or(validateSave(r), checkContinuous(v, r), checkFree(v, r)); err != nil {
		return started, err
	}
	// The confirmation belongs to this run. In the request, it would become a part of the schedule.
	confirmPrune := r.ConfirmPrune
	r.ConfirmPrune = false
	if known := targetAt(v, r.Target); known != nil {
		r.Target.SSHHostKey = cmp.Or(r.Target.SSHHostKey, known.Plan.Target.SSHHostKey)
		r.Keep = cmp.Or(r.Keep, known.Plan.Keep)
		r.ReadBackLimit = cmp.Or(r.ReadBackLimit, known.Plan.ReadBackLimit)
		r.Continuous = cmp.Or(r.Continuous, known.Plan.Continuous)
		r.KeepContinuous = cmp.Or(r.KeepContinuous, known.Plan.KeepContinuous)
	}
	if r.IsContinuous() {
		r.KeepContinuous = cmp.Or(r.KeepContinuous, api.DefaultMomentSpan)
	}
	r.Keep = cmp.Or(r.Keep, api.DefaultRetention())
	options := OpenOptions{FullBackupAccess: r.FullBackupAccess, ClusterID: v.Cluster().ID, Create: true, TakeOver: r.TakeOver}
	archive, err := openForRequest(ctx, open, options)
	if err != nil {
		return started, err
	}
	r.Target = archive.Plan().Target
	if r.Every > 0 {
		started.Warnings = r.Target.ScheduleWarnings()
	}
	repository := archive.ID()
	return started, handOver(c, started.ID, archive, func() error {
		return c.Update(ctx, func(tx *store.Tx) error {
			if err := checkFree(&tx.View, r); err != nil {
				return err
			}
			t := &api.FullBackupTarget{Meta: api.Meta{ID: api.NewID()}}
			t.Plan.Target = withoutCredentials(r.Target)
			t = api.Clone(cmp.Or(targetAt(&tx.View, r.Target), t))
			t.Repository = repository
			t.Run = &api.FullBackupRun{ID: started.ID, Request: r, Since: c.Now().UTC(), ConfirmPrune: confirmPrune}
			return errors.Join(tx.Put(t), forgetOldTargets(tx))
		})
	})
}

func validateSave(r api.FullBackupRequest) error {
	k := r.Keep
	switch {
	case len(r.Passphrase.Reveal()) < backuprules.MinPassphrase:
		return control.Invalid("the passphrase is too short, and anyone who guesses it can read all data and secrets: "+
			"use %d characters or more", backuprules.MinPassphrase)
	case r.Every != 0 && r.Every < backuprules.MinEvery:
		return control.Invalid("--every %s: must be %s or more, such as 1d", r.Every, backuprules.MinEvery)
	case min(k.Last, k.Hourly, k.Daily, k.Weekly, k.Monthly, k.Yearly) < 0:
		return control.Invalid("Keep (%s): the numbers of backups must not be negative", k)
	}
	return nil
}

// checkContinuous returns an error if a request asks for a continuous backup that cannot run.
func checkContinuous(v *store.View, r api.FullBackupRequest) error {
	if known := targetAt(v, r.Target); known != nil {
		r.Every = cmp.Or(r.Every, known.Plan.Every)
		r.Continuous = cmp.Or(r.Continuous, known.Plan.Continuous)
	}
	switch span := r.KeepContinuous; {
	case span != 0 && !r.IsContinuous():
		return control.Invalid("--keep-continuous needs --continuous")
	case span != 0 && (span < api.MinMomentSpan || span > api.MaxMomentSpan):
		return control.Invalid("--keep-continuous %s: must be between 1m and 35d", span)
	case !r.IsContinuous():
		return nil
	case r.Every == 0:
		return control.Invalid("--continuous needs a schedule, whose backups stay after the moments have expired: add --every 1d")
	}
	return v.RequireVersion(api.Version07, "a continuous backup")
}

// checkFree returns an error if a backup cannot begin now, or its schedule cannot be added.
func checkFree(v *store.View, r api.FullBackupRequest) error {
	known, schedules := targetAt(v, r.Target), 0
	for t := range v.FullBackupTargets.All() {
		if t != known && t.Plan.Every > 0 {
			schedules++
		}
	}
	switch {
	case isRestoringCluster(v):
		return errRestoringCluster
	case known != nil && known.Run != nil:
		return refuse(`a backup to %s is in progress: wait for it, or cancel it and its schedule with --every 0; see "shoal backup ls"`, r.Target.URL)
	case r.Every > 0 && schedules >= backuprules.MaxSchedules:
		return refuse("the cluster already has %d schedules, which is the limit: remove one with --every 0", schedules)
	}
	return nil
}

func targetAt(v *store.View, at api.BackupTarget) *api.FullBackupTarget {
	for t := range v.FullBackupTargets.All() {
		if isSameTarget(t.Plan.Target, at) {
			return t
		}
	}
	return nil
}

func isSameTarget(a, b api.BackupTarget) bool {
	return (&api.BackupPlan{Target: a}).SameTarget(&api.BackupPlan{Target: b})
}

// withoutCredentials returns what identifies a target.
func withoutCredentials(t api.BackupTarget) api.BackupTarget {
	return api.BackupTarget{URL: t.URL, S3Endpoint: t.S3Endpoint, SSHHostKey: t.SSHHostKey}
}

// forgetOldTargets deletes the oldest records of targets that have no schedule.
func forgetOldTargets(tx *store.Tx) (err error) {
	idle := slices.DeleteFunc(slices.Collect(tx.FullBackupTargets.All()), func(t *api.FullBackupTarget) bool {
		return t.Plan.Every > 0 || t.Run != nil || t.Verification.IsActive()
	})
	slices.SortFunc(idle, func(a, b *api.FullBackupTarget) int { return b.UpdatedAt.Compare(a.UpdatedAt) })
	for _, t := range idle[min(len(idle), backuprules.MaxUnscheduled):] {
		err = errors.Join(err, tx.Delete(api.KindFullBackupTarget, t.ID))
	}
	return err
}

// Stop removes the schedule of a target with its credentials, and cancels its backup in progress.
func Stop(ctx context.Context, c *control.Control, r endpoint.StopBackups) error {
	return c.Update(ctx, func(tx *store.Tx) (err error) {
		var others []string
		isFound := false
		for _, t := range slices.Collect(tx.FullBackupTargets.All()) {
			if !api.SameBackupURL(t.Plan.Target.URL, r.Target) {
				others = append(others, t.Plan.Target.URL)
				continue
			}
			t, isFound = api.Clone(t), true
			if t.Run != nil {
				t.Outcome = &api.FullBackupOutcome{RunID: t.Run.ID, At: c.Now().UTC(), Error: "it was canceled"}
			}
			t.Run, t.Continuous, t.Plan = nil, nil, unscheduled(t.Plan)
			err = errors.Join(err, tx.Put(t))
		}
		if !isFound {
			return control.Invalid("the cluster has no full backups to that TARGET; it has them to: %s", cmp.Or(strings.Join(others, ", "), "none"))
		}
		return err
	})
}

// unscheduled returns what is remembered of a request that is not repeated.
func unscheduled(r api.FullBackupRequest) api.FullBackupRequest {
	return api.FullBackupRequest{
		FullBackupAccess: api.FullBackupAccess{Target: withoutCredentials(r.Target)},
		Keep:             r.Keep,
		ReadBackLimit:    r.ReadBackLimit,
	}
}

// Targets returns the status of all targets of full backups.
func Targets(c *control.Control) []api.FullBackupStatus {
	all := []api.FullBackupStatus{}
	for t := range c.View().FullBackupTargets.All() {
		s := t.Status()
		s.Progress = progressOf(c, s.RunID)
		if s.Verification != nil {
			s.Verification.Progress = progressOf(c, s.Verification.RunID)
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b api.FullBackupStatus) int { return strings.Compare(a.Target, b.Target) })
	return all
}

// withOutcome returns a target's record after its backup in progress has ended. saved is nil if no backup was saved.
func withOutcome(t *api.FullBackupTarget, o api.FullBackupOutcome, saved *Backup) *api.FullBackupTarget {
	run := t.Run
	t = api.Clone(t)
	t.Run, t.Outcome = nil, &o
	if saved == nil {
		return t
	}
	every := cmp.Or(run.Request.Every, t.Plan.Every)
	switch {
	case every == 0:
		t.Plan = unscheduled(run.Request)
	case run.Request.Every > 0:
		t.Plan = run.Request
	default: // A backup on request may have newer credentials, or another retention.
		t.Plan.FullBackupAccess, t.Plan.Keep = run.Request.FullBackupAccess, run.Request.Keep
		t.Plan.ReadBackLimit = run.Request.ReadBackLimit
		t.Plan.Continuous, t.Plan.KeepContinuous = run.Request.Continuous, run.Request.KeepContinuous
	}
	if !t.Plan.IsContinuous() {
		t.Continuous = nil
	} else if t.Continuous == nil {
		t.Continuous = &api.ContinuousStatus{Timeline: api.Timeline{Span: t.Plan.KeepContinuous}, CheckedAt: o.At}
	}
	if saved.isComplete() {
		t.CompleteAt = saved.At()
	}
	if saved.isComplete() || !run.Scheduled && run.Request.Every > 0 {
		t.DueFrom = run.Since
	}
	t.Data = map[string]time.Time{}
	for _, d := range saved.Data {
		t.Data[d.Name] = d.At
	}
	return t
}
