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

// writeError marks the failure of a Put as ErrWrite, and keeps its text.
type writeError struct{ error }

func (w writeError) Unwrap() []error { return []error{w.error, ErrWrite} }

// MayBeFull reports whether an error is what a full target returns. SFTP has only a general code for
// that, and each S3 server has its own, so the answer can be wrong both ways.
func MayBeFull(err error) bool {
	refused, isWrite := errors.AsType[writeError](err)
	if !isWrite {
		return false
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return true
	}
	// The outer errors name the target and the volume, which may contain any word.
	cause := refused.error
	for errors.Unwrap(cause) != nil {
		cause = errors.Unwrap(cause)
	}
	text := strings.ToLower(cause.Error())
	signs := []string{"no space", "quota", "ssh_fx_failure", "storagefull", "insufficient storage", "insufficientstorage", "cap exceeded"}
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(text, sign) })
}

// putMark writes an empty object. Even that can need space, for its folder or an inode. On a full
// target, it makes room by removing index objects, which are only a cache.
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

// MakeRoom is Prune for a target that has refused a backup. No new snapshot replaces the removed
// ones, so it first reads snapshots back until one is whole, and never removes that one. It does
// nothing unless there are more than keep snapshots.
func (r *Repository) MakeRoom(ctx context.Context, keep int, o ReadOptions) (Pruned, error) {
	list, err := r.List(ctx)
	switch {
	case err != nil || len(list.Snapshots) <= keep:
		return Pruned{}, err
	case len(list.Shrinks) > 0:
		return Pruned{}, list.Shrinks[0]
	}
	if err := r.mayWrite(ctx); err != nil {
		return Pruned{}, err
	}
	// Reading a snapshot back can take hours, and is useless if nothing can be removed afterwards.
	if err := r.checkRemoval(ctx); err != nil {
		return Pruned{}, err
	}
	for _, s := range slices.Backward(list.Snapshots) {
		_, _, err := r.Verify(ctx, s.ID, o)
		if err == nil {
			return r.pruneBefore(ctx, keep, s.ID)
		}
		if !errors.Is(err, ErrDamaged) {
			return Pruned{}, err
		}
	}
	return Pruned{}, fmt.Errorf("%w: none of the backups of %s is whole, so all are kept", ErrDamaged, r.options.Volume)
}
