package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// StartRestore begins the restore of a stack, or continues that of the cluster. A repeated request returns the restore in progress.
func StartRestore(ctx context.Context, c *control.Control, open Opener, r api.RestoreRequest) (api.RestoreStatus, error) {
	if err := validateRestore(r); err != nil {
		return api.RestoreStatus{}, err
	}
	last := restoreOf(c.View(), destination(r))
	if last != nil && last.Status.Phase != api.RestoreEnded {
		if !isRepetition(r, last) {
			return api.RestoreStatus{}, refuse("a restore of backup %s from %s is in progress: wait for it to end", last.Status.Backup, last.Status.Target)
		}
		return last.Status, nil
	}
	if r.Stack == "" {
		return repeatClusterRestore(ctx, c, open, r, last)
	}
	return begin(ctx, c, open, r, func(Archive, Backup) error { return nil })
}

func validateRestore(r api.RestoreRequest) error {
	switch {
	case r.Stack == "" && r.As != "":
		return control.Invalid("--as needs --stack, which names the stack to copy")
	case r.As == "" && len(r.Allow) > 0:
		return control.Invalid("--allow applies only to a copy, which --as makes")
	case r.As != "" && r.As == r.Stack:
		return control.Invalid("--as %s: the copy needs another name than the original", r.As)
	case r.As != "" && !control.FileName.MatchString(r.As):
		return control.Invalid("--as %q: must be letters, digits, dashes or underscores, and begin and end with a letter or digit", r.As)
	}
	return nil
}

// destination returns the stack that a request writes, or "" for the whole cluster.
func destination(r api.RestoreRequest) string {
	if r.As != "" {
		return r.As
	}
	return r.Stack
}

func restoreOf(v *store.View, stack string) *api.Restore {
	for r := range v.Restores.All() {
		if r.Status.Stack == stack {
			return r
		}
	}
	return nil
}

func isRestoringCluster(v *store.View) bool {
	r := restoreOf(v, "")
	return r != nil && r.Status.Phase != api.RestoreEnded
}

// isRepetition reports whether a request may be the one that has started a restore.
func isRepetition(r api.RestoreRequest, started *api.Restore) bool {
	was := started.Request
	isSameBackup := r.Backup == was.Backup || r.Backup == "" && r.At.Equal(was.At)
	return isSameBackup && r.Stack == was.Stack && r.History == was.History && api.SameBackupURL(r.Target.URL, was.Target.URL)
}

// newRestore returns the record of a restore that begins.
func newRestore(r api.RestoreRequest, archive Archive, b Backup, notes []string) *api.Restore {
	id := api.NewID()
	r.Backup, r.Target = b.ID, archive.Plan().Target
	return &api.Restore{Meta: api.Meta{ID: id}, Request: r, Status: api.RestoreStatus{
		ID:      id,
		Target:  r.Target.URL,
		Backup:  b.ID,
		SavedAt: b.At(),
		Stack:   destination(r),
		Phase:   api.RestoreData,
		Notes:   bounded(notes),
	}}
}

// maxEndedRestores limits the records of the restores of stacks.
const maxEndedRestores = 10

// begin stores a restore if check accepts the backup that the request chooses.
func begin(
	ctx context.Context, c *control.Control, open Opener, r api.RestoreRequest, check func(Archive, Backup) error,
) (api.RestoreStatus, error) {
	archive, err := openForRequest(ctx, open, OpenOptions{FullBackupAccess: r.FullBackupAccess})
	if err != nil {
		return api.RestoreStatus{}, err
	}
	b, notes, err := choose(ctx, archive, r, c.View())
	if err == nil {
		err = check(archive, b)
	}
	var plan api.RestorePlan
	if err == nil && r.Stack != "" {
		plan, err = checkStackRestore(ctx, c, archive, b, r)
	}
	if err != nil {
		return api.RestoreStatus{}, refusal(errors.Join(err, archive.Close()))
	}
	restore := newRestore(r, archive, b, slices.Concat(notes, plan.Notes))
	restore.Who, restore.Status.Volumes = c.CallerName(), plan.Volumes
	return restore.Status, handOver(c, restore.ID, archive, func() error {
		return c.Update(ctx, func(tx *store.Tx) (err error) {
			all := slices.SortedFunc(tx.Restores.All(), func(a, b *api.Restore) int { return b.UpdatedAt.Compare(a.UpdatedAt) })
			for i, old := range all {
				isSame, hasEnded := old.Status.Stack == restore.Status.Stack, old.Status.Phase == api.RestoreEnded
				switch {
				case !hasEnded && (isSame || old.Status.Stack == "" || r.Stack == ""):
					return refuse("another restore is in progress: wait for it to end")
				case isSame, hasEnded && i >= maxEndedRestores && old.Status.Stack != "" && old.Verification == nil:
					err = errors.Join(err, tx.Delete(api.KindRestore, old.ID))
				}
			}
			return errors.Join(err, tx.Put(api.Clone(restore)))
		})
	})
}

// RestoreStatus returns the progress or the result of a restore.
func RestoreStatus(c *control.Control, id string) (api.RestoreStatus, error) {
	r, exists := c.View().Restores.Get(id)
	if !exists {
		return api.RestoreStatus{}, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("restore %s not found: a later restore may have replaced it", id))
	}
	status := r.Status
	status.Progress = progressOf(c, id)
	for s := range c.View().Services.By(store.ByStack, status.Stack) {
		if s.RestoredBy == id && status.Phase == api.RestoreData {
			status.Phase = api.RestoreStarting
		}
	}
	return status, nil
}

// restorer holds the state of one restore. Each of its phases can be repeated by a new leader.
type restorer struct {
	leader
	*activity
	id      string
	request api.RestoreRequest
	// archive and backup are set in the phases that read from the target.
	archive Archive
	backup  Backup
	// notes and problems are stored at the end of the phase.
	notes, problems []string
}

// restore runs a restore from its stored phase to its end. It returns an error only if it cannot store its state.
func (l leader) restore(ctx context.Context, id string) error {
	r := &restorer{leader: l, activity: activityOf(l.Control, id), id: id}
	defer r.closeArchive()
	for ctx.Err() == nil {
		stored, exists := l.View().Restores.Get(id)
		if !exists || stored.Status.Phase == api.RestoreEnded {
			return nil
		}
		r.request, r.notes, r.problems = stored.Request, nil, nil
		next, err := r.runPhase(ctx, stored)
		if err == nil && ctx.Err() == nil {
			err = r.enter(ctx, next)
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

func (r *restorer) runPhase(ctx context.Context, stored *api.Restore) (next api.RestorePhase, _ error) {
	status := stored.Status
	if status.Stack != "" && status.Phase == api.RestoreData {
		return api.RestoreEnded, r.deployStack(ctx, stored)
	}
	if status.Phase == api.RestoreStarting {
		r.closeArchive()
		return api.RestoreEnded, r.startServices(ctx, status)
	}
	openErr := r.openArchive(ctx)
	switch {
	case status.Phase == api.RestoreNodes && openErr != nil:
		// Only the backup says which volumes may start empty, so all services must keep waiting.
		r.step("cannot read the backup: "+openErr.Error(), 0)
		return status.Phase, openErr
	case status.Phase == api.RestoreNodes:
		return api.RestoreData, r.replaceLostNodes(ctx)
	case openErr != nil:
		r.problem("%v", openErr)
	default:
		r.restoreAwaited(ctx)
	}
	return api.RestoreStarting, nil
}

func (r *restorer) openArchive(ctx context.Context) error {
	if r.archive != nil {
		return nil
	}
	archive, err := r.activity.archive(ctx, r.open, OpenOptions{FullBackupAccess: r.request.FullBackupAccess})
	if err != nil {
		return err
	}
	if r.backup, _, err = choose(ctx, archive, r.request, r.View()); err != nil {
		return errors.Join(err, archive.Close())
	}
	r.archive = archive
	return nil
}

func (r *restorer) closeArchive() {
	if r.archive != nil {
		_ = r.archive.Close() // It was only read.
		r.archive = nil
	}
}

func (r *restorer) note(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

func (r *restorer) problem(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

// enter stores the notes and problems of a phase together with the next phase.
func (r *restorer) enter(ctx context.Context, next api.RestorePhase) error {
	return r.Store.Update(ctx, func(tx *store.Tx) error { return r.put(tx, next) })
}

func (r *restorer) put(tx *store.Tx, next api.RestorePhase) error {
	stored, exists := tx.Restores.Get(r.id)
	if !exists {
		return nil
	}
	stored = api.Clone(stored)
	s := &stored.Status
	s.Phase, s.Notes, s.Problems = next, bounded(slices.Concat(s.Notes, r.notes)), bounded(slices.Concat(s.Problems, r.problems))
	if next == api.RestoreEnded {
		s.EndedAt, s.Stacks = r.Now().UTC(), []string{s.Stack}
		if s.Stack == "" {
			s.Stacks = stacksOf(&tx.View)
		}
		stored.Request.FullBackupAccess = api.FullBackupAccess{Target: withoutCredentials(r.request.Target)}
		r.Log.Info("restore ended", zap.String("backup", s.Backup), zap.String("stack", s.Stack), zap.Strings("problems", s.Problems))
	}
	return tx.Put(stored)
}

// stacksOf returns the stacks of a cluster, without previews and the temporary copy of a verification.
func stacksOf(v *store.View) []string {
	return slices.DeleteFunc(slices.Sorted(v.Services.Keys(store.ByStack)), func(stack string) bool {
		s, _ := v.Services.One(store.ByStack, stack)
		return stack == "" || isTemporary(v, s)
	})
}
