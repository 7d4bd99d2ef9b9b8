package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Verify starts the verification of the newest backup at a target, or stops the target's verifications. A repeated request
// returns the verification in progress.
func Verify(ctx context.Context, c *control.Control, open Opener, r api.VerifyRequest) (api.Started, error) {
	if r.Stop {
		return api.Started{}, stopVerifications(ctx, c, r.Target.URL)
	}
	v := c.View()
	if r.Every != 0 && r.Every < backuprules.MinEvery {
		return api.Started{}, control.Invalid("--every %s: must be %s or more, such as 7d", r.Every, backuprules.MinEvery)
	}
	if r.Passphrase.IsZero() {
		r.FullBackupAccess = scheduledAccess(v, r.FullBackupAccess)
	}
	if known := targetAt(v, r.Target); known != nil {
		r.Target.SSHHostKey = cmp.Or(r.Target.SSHHostKey, known.Plan.Target.SSHHostKey)
	}
	archive, err := openForRequest(ctx, open, OpenOptions{FullBackupAccess: r.FullBackupAccess})
	if err != nil {
		return api.Started{}, err
	}
	r.Target = archive.Plan().Target
	b, _, err := choose(ctx, archive, api.RestoreRequest{FullBackupAccess: r.FullBackupAccess}, v)
	if err == nil {
		err = checkStacks(b, r.Stacks)
	}
	if err != nil {
		return api.Started{}, refusal(errors.Join(err, archive.Close()))
	}
	if t := targetAt(c.View(), r.Target); t != nil && isSameVerification(t.Verification, r) {
		return api.Started{ID: t.Verification.Results.RunID}, archive.Close()
	}
	started := api.Started{ID: api.NewID()}
	if r.Every > 0 {
		started.Warnings = r.Target.ScheduleWarnings()
	}
	return started, handOver(c, started.ID, archive, func() error {
		return c.Update(ctx, func(tx *store.Tx) error { return beginVerification(tx, started.ID, r, c.Now()) })
	})
}

// scheduledAccess returns the stored credentials for a target's URL, or else the given ones.
func scheduledAccess(v *store.View, given api.FullBackupAccess) api.FullBackupAccess {
	for t := range v.FullBackupTargets.All() {
		if access := accessOf(t); api.SameBackupURL(t.Plan.Target.URL, given.Target.URL) && !access.Passphrase.IsZero() {
			return access
		}
	}
	return given
}

// accessOf prefers the credentials with which backups are saved, because users keep those up to date.
func accessOf(t *api.FullBackupTarget) api.FullBackupAccess {
	if t.Plan.Every == 0 && t.Verification != nil && t.Verification.Plan != nil {
		return t.Verification.Plan.FullBackupAccess
	}
	return t.Plan.FullBackupAccess
}

func checkStacks(b Backup, selected []string) error {
	if len(b.Stacks) == 0 {
		return fmt.Errorf(`backup %s has no stacks to verify: "shoal backup save --all --verify" checks its data`, b.ID)
	}
	for _, stack := range selected {
		if !slices.Contains(b.Stacks, stack) {
			return fmt.Errorf("--stack %q: backup %s has no such stack; its stacks are: %s", stack, b.ID, listOrNone(b.Stacks))
		}
	}
	return nil
}

func isSameVerification(state *api.Verification, r api.VerifyRequest) bool {
	if state == nil || state.Run == nil || state.Results.Error != "" {
		return false
	}
	return slices.Equal(state.Run.Stacks, r.Stacks) && (r.Every == 0 || r.Every == state.Run.Every)
}

// checkNoVerification returns an error if a verification cannot begin now. One at a time limits the room that copies take.
func checkNoVerification(v *store.View) error {
	if isRestoringCluster(v) {
		return errRestoringCluster
	}
	for t := range v.FullBackupTargets.All() {
		if t.Verification != nil && t.Verification.Run != nil {
			return refuse(`a verification of %s is in progress: wait for it, or cancel it and its schedule with --every 0`, t.Plan.Target.URL)
		}
	}
	return nil
}

func beginVerification(tx *store.Tx, id string, r api.VerifyRequest, now time.Time) error {
	if err := checkNoVerification(&tx.View); err != nil {
		return err
	}
	t := targetAt(&tx.View, r.Target)
	if t == nil {
		t = &api.FullBackupTarget{Meta: api.Meta{ID: api.NewID()}}
		t.Plan.Target = withoutCredentials(r.Target)
	}
	err := putVerification(tx, t, func(state *api.Verification) {
		state.Run = &r
		state.Results.RunID, state.Results.StartedAt, state.Results.Error = id, now.UTC(), ""
		if r.Every == 0 {
			return
		}
		state.Plan, state.DueFrom = &r, now.UTC()
		// The failure of a stack that the schedule leaves out would raise an alert for good.
		state.Results.Stacks = slices.DeleteFunc(state.Results.Stacks, func(s api.StackVerification) bool {
			return len(r.Stacks) > 0 && !slices.Contains(r.Stacks, s.Stack) && !s.Result.HasPassed()
		})
	})
	return errors.Join(err, forgetOldTargets(tx))
}

// putVerification stores a target with a changed copy of its verification.
func putVerification(tx *store.Tx, t *api.FullBackupTarget, change func(*api.Verification)) error {
	t = api.Clone(t)
	t.Verification = new(*cmp.Or(t.Verification, &api.Verification{}))
	t.Verification.Results.Stacks = slices.Clone(t.Verification.Results.Stacks)
	change(t.Verification)
	return tx.Put(t)
}

func stopVerifications(ctx context.Context, c *control.Control, url string) error {
	return c.Update(ctx, func(tx *store.Tx) (err error) {
		isFound := false
		for _, t := range slices.Collect(tx.FullBackupTargets.All()) {
			if t.Verification == nil || !api.SameBackupURL(t.Plan.Target.URL, url) {
				continue
			}
			isFound = true
			err = errors.Join(err, putVerification(tx, t, func(state *api.Verification) {
				state.Plan = nil
				if state.Run != nil {
					state.Results.Error = "it was canceled" // The run ends once its copy is removed.
				}
			}))
		}
		if !isFound {
			return control.Invalid(`the cluster has never verified a backup at that TARGET: see "shoal backup ls"`)
		}
		return err
	})
}
