package backup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
)

// writeError wraps the error of a failed Put so that it matches ErrWrite, without changing the error message.
type writeError struct{ error }

func (w writeError) Unwrap() []error { return []error{w.error, ErrWrite} }

// MayBeFull reports whether an error suggests that the backup target is out of space. SFTP has only a generic
// error code for this case, and each S3 server uses its own code, so both false positives and false negatives
// are possible.
func MayBeFull(err error) bool {
	refused, isWrite := errors.AsType[writeError](err)
	if !isWrite {
		return false
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return true
	}
	// Check only the innermost error. The outer errors include the names of the target and the volume, which
	// may contain any word.
	cause := refused.error
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	text := strings.ToLower(cause.Error())
	signs := []string{"no space", "quota", "ssh_fx_failure", "storagefull", "insufficient storage", "insufficientstorage", "cap exceeded"}
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(text, sign) })
}

// putMark writes an empty marker object. Even an empty object can need space for its folder or an inode. If
// the backup target is full, putMark frees space by removing index objects, which are only a cache.
func (r *Repository) putMark(ctx context.Context, name string) error {
	err := r.store.Put(ctx, name, nil)
	if !MayBeFull(err) {
		return err
	}
	indexes, listErr := r.store.List(ctx, indexFolder)
	if listErr != nil {
		return err
	}
	for _, o := range indexes {
		if r.store.Delete(ctx, path.Join(indexFolder, o.Name)) != nil {
			break
		}
		err = r.store.Put(ctx, name, nil)
		if !MayBeFull(err) {
			break
		}
	}
	return err
}

// MakeRoom is like Prune, but for a backup target that has rejected a backup. No new snapshot replaces the
// removed snapshots, so MakeRoom first verifies existing snapshots until it finds an intact snapshot, and
// never removes that snapshot. MakeRoom does nothing unless the number of snapshots is greater than keep.
func (r *Repository) MakeRoom(ctx context.Context, keep int, o ReadOptions) (Pruned, error) {
	list, err := r.List(ctx)
	if err != nil || len(list.Snapshots) <= keep {
		return Pruned{}, err
	}
	if err := r.mayWrite(ctx); err != nil {
		return Pruned{}, err
	}
	// Check first that the target allows removals. Verifying a snapshot can take hours, and is useless if
	// nothing can be removed afterwards.
	if err := r.checkRemoval(ctx); err != nil {
		return Pruned{}, err
	}
	for _, s := range slices.Backward(list.histories.owned(list.Snapshots)) {
		_, _, err := r.Verify(ctx, s.ID, o)
		if err == nil {
			return r.pruneBefore(ctx, keep, s.ID)
		}
		if !errors.Is(err, ErrDamaged) {
			return Pruned{}, err
		}
	}
	return Pruned{}, fmt.Errorf("%w: none of the backups of %s is intact, so all of them are kept", ErrDamaged, r.options.Volume)
}
