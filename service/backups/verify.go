package backups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// verifier runs one verification. It is a loop around the restore of a copy, and takes each step from the stored state.
type verifier struct {
	leader
	*activity
	targetID, runID string
}

// verify runs a verification to its end. It returns an error only if it cannot store its state.
func (l leader) verify(ctx context.Context, targetID, runID string) (err error) {
	w := &verifier{leader: l, activity: activityOf(l.Control, runID), targetID: targetID, runID: runID}
	for err == nil && ctx.Err() == nil {
		switch state := w.state(l.View()); {
		case state == nil:
			return nil
		case state.Copy != "" && restoreOf(l.View(), state.Copy) != nil:
			err = w.awaitCopy(ctx, state.Copy)
		case state.Copy != "":
			err = w.removeCopy(ctx, state)
		case state.Results.Error != "":
			err = w.edit(ctx, func(state *api.Verification) { state.Run = nil })
		default:
			err = w.beginNextStack(ctx, state)
		}
	}
	return err
}

// state returns nil if the verification has ended.
func (w *verifier) state(v *store.View) *api.Verification {
	t, exists := v.FullBackupTargets.Get(w.targetID)
	if !exists || t.Verification == nil || t.Verification.Run == nil || t.Verification.Results.RunID != w.runID {
		return nil
	}
	return t.Verification
}

func (w *verifier) edit(ctx context.Context, change func(*api.Verification)) error {
	return w.editWith(ctx, change, func(*store.Tx) error { return nil })
}

// editWith changes the state of the verification together with other objects.
func (w *verifier) editWith(ctx context.Context, change func(*api.Verification), also func(*store.Tx) error) error {
	if ctx.Err() != nil {
		return ctx.Err() // The loss of leadership must not be recorded as a failure.
	}
	return w.Store.Update(ctx, func(tx *store.Tx) error {
		if w.state(&tx.View) == nil {
			return errors.New("the verification has ended")
		}
		t, _ := tx.FullBackupTargets.Get(w.targetID)
		return errors.Join(putVerification(tx, t, change), also(tx))
	})
}

func (w *verifier) fail(ctx context.Context, cause error) error {
	return w.edit(ctx, func(state *api.Verification) { state.Results.Error = bounded([]string{cause.Error()})[0] })
}

// beginNextStack starts the restore of the next stack, records why that is impossible, or ends the verification. It chooses
// the backup anew for each stack, because retention may remove a backup during a long verification.
func (w *verifier) beginNextStack(ctx context.Context, state *api.Verification) error {
	request := api.RestoreRequest{FullBackupAccess: state.Run.FullBackupAccess, Limit: state.Run.Limit}
	archive, err := w.archive(ctx, w.open, OpenOptions{FullBackupAccess: request.FullBackupAccess})
	if err != nil {
		return w.fail(ctx, err)
	}
	defer archive.Close()
	b, notes, err := choose(ctx, archive, request, w.View())
	if err != nil {
		return w.fail(ctx, err)
	}
	if request.Stack = nextStack(state, b); request.Stack == "" {
		return w.edit(ctx, func(state *api.Verification) {
			state.Run = nil
			state.Results.Stacks = slices.DeleteFunc(state.Results.Stacks, func(s api.StackVerification) bool {
				return s.RunID != w.runID && !slices.Contains(b.Stacks, s.Stack)
			})
		})
	}
	request.As = copyName(w.View())
	w.step("stack "+request.Stack+": checking for room, and for its images", 0)
	result := w.checkStack(ctx, archive, b, request)
	result.Notes, result.At = bounded(slices.Concat(notes, result.Notes)), w.Now().UTC()
	if result.Result != "" {
		return w.edit(ctx, func(state *api.Verification) { record(state, result, request.As) })
	}
	restore := newRestore(request, archive, b, nil)
	restore.Verification = &result
	return w.editWith(ctx,
		func(state *api.Verification) { state.Copy = request.As },
		func(tx *store.Tx) error { return tx.Put(api.Clone(restore)) })
}

// nextStack returns the first stack that has no result of this verification yet, or "".
func nextStack(state *api.Verification, b Backup) string {
	stacks := state.Run.Stacks
	if len(stacks) == 0 {
		stacks = b.Stacks
	}
	for _, stack := range stacks {
		isResult := func(s api.StackVerification) bool { return s.Stack == stack && s.RunID == state.Results.RunID }
		if !slices.ContainsFunc(state.Results.Stacks, isResult) {
			return stack
		}
	}
	return ""
}

// copyName returns a name that nothing in the cluster has, because everything with that name is deleted afterwards.
func copyName(v *store.View) string {
	for {
		id := api.NewID()
		name := "verify-" + id[len(id)-8:]
		if _, exists := v.Services.One(store.ByStack, name); !exists && len(volumesOfCopy(v, name)) == 0 {
			return name
		}
	}
}

// checkStack checks what a restore in this cluster would not notice. The Result is empty if the restore may begin.
func (w *verifier) checkStack(ctx context.Context, archive Archive, b Backup, request api.RestoreRequest) api.StackVerification {
	result := api.StackVerification{Stack: request.Stack, RunID: w.runID, Backup: b.ID}
	r := &restorer{leader: w.leader, archive: archive, backup: b, request: request, id: w.runID}
	p, err := readStackPlan(ctx, w.View(), archive, b, request, true)
	if err != nil {
		result.Result, result.Problems = api.VerifyFailed, []string{err.Error()}
		return result
	}
	if result.Problems = r.checkRoom(ctx, p); len(result.Problems) > 0 {
		result.Result = api.VerifyNoRoom
	} else if result.Problems = r.checkImages(ctx, p); len(result.Problems) > 0 {
		result.Result = api.VerifyFailed
	}
	result.Notes, result.Skipped = p.notes, bounded(p.skipped)
	return result
}

// awaitCopy waits for the restore of a copy, and replaces the record of that restore with the result.
func (w *verifier) awaitCopy(ctx context.Context, name string) error {
	var restore *api.Restore
	notify.Until(ctx, pollEvery, func() bool {
		v := w.View()
		if restore = restoreOf(v, name); restore == nil || restore.Verification == nil {
			return true
		}
		if p := progressOf(w.Control, restore.ID); p.Step != "" {
			w.step("stack "+restore.Request.Stack+": "+p.Step, p.Total)(p.Bytes)
		}
		state := w.state(v)
		return restore.Status.Phase == api.RestoreEnded || state == nil || state.Results.Error != ""
	})
	if restore == nil {
		return nil
	}
	change := func(*api.Verification) {}
	if restore.Status.Phase == api.RestoreEnded && restore.Verification != nil {
		result := resultOf(w.View(), restore)
		w.Log.Info("stack verified", zap.String("stack", result.Stack), zap.String("result", string(result.Result)))
		change = func(state *api.Verification) { record(state, result, name) }
	}
	return w.editWith(ctx, change, func(tx *store.Tx) error { return tx.Delete(api.KindRestore, restore.ID) })
}

// resultOf completes the result of a stack whose restore has ended.
func resultOf(v *store.View, restore *api.Restore) api.StackVerification {
	result, status := *restore.Verification, restore.Status
	result.Duration = max(0, status.EndedAt.Sub(result.At)).Round(time.Millisecond)
	result.At = status.EndedAt
	// Problems appear in tables and alerts, where the output of a task does not belong.
	var details []string
	for _, problem := range status.Problems {
		headline, rest, hasDetails := strings.Cut(problem, "\n")
		result.Problems = append(result.Problems, headline)
		if hasDetails {
			details = append(details, strings.TrimSpace(rest))
		}
	}
	result.Notes = slices.Concat(details, result.Notes, status.Notes)
	failure := &api.DeploymentError{}
	if d, exists := v.Deployments.One(store.ByName, restore.ID); exists {
		failure = cmp.Or(deployments.ErrorOf(v, d), failure)
	}
	hasNoContainer := func(s api.FailedService) bool {
		t, exists := v.Tasks.Get(s.TaskID)
		return exists && t.Status.State == swarm.TaskStateRejected
	}
	switch {
	case len(status.Problems) == 0 && len(result.Skipped) == 0:
		result.Result = api.VerifyPassed
	case len(status.Problems) == 0:
		result.Result = api.VerifyPartial
		if hasStartedService(v, status.Stack) {
			result.PassedAt = result.At
		}
	case len(failure.Services) == 0 || slices.ContainsFunc(failure.Services, hasNoContainer):
		result.Result = api.VerifyFailed
	case failure.Result == api.ReleaseUnplaceable:
		result.Result = api.VerifyNoRoom
	default:
		result.Result = api.VerifyUnhealthy
	}
	return result
}

// hasStartedService reports whether a task of a stack runs or has completed.
func hasStartedService(v *store.View, stack string) bool {
	for s := range v.Services.By(store.ByStack, stack) {
		for t := range v.Tasks.By(store.ByService, s.ID) {
			if t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateComplete {
				return true
			}
		}
	}
	return false
}

// maxResultLines limits each list in the result of a stack, because one object has the results of all stacks.
const maxResultLines = 5

// record replaces the last result of a stack. Its texts get the names of the original, because the copy is removed.
func record(state *api.Verification, result api.StackVerification, copyName string) {
	names := strings.NewReplacer(copyName+"_-", "", copyName, result.Stack)
	for _, list := range []*[]string{&result.Problems, &result.Skipped, &result.Notes} {
		*list = boundedTo(*list, maxResultLines)
		for i, line := range *list {
			(*list)[i] = names.Replace(line)
		}
	}
	all := state.Results.Stacks
	i, exists := slices.BinarySearchFunc(all, result.Stack, func(s api.StackVerification, name string) int { return strings.Compare(s.Stack, name) })
	if !exists {
		all = slices.Insert(all, i, api.StackVerification{})
	}
	result.PassedAt = cmp.Or(result.PassedAt, all[i].PassedAt) // resultOf decides whether a partial result counts.
	if result.Result == api.VerifyPassed {
		result.PassedAt = result.At
	}
	all[i] = result
	state.Results.Stacks = all
}
