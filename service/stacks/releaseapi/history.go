package releaseapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// history holds the releases of a stack, as read from one view of the store.
type history struct {
	view  *store.View
	stack string
	all   []*api.StoredRelease // sorted from oldest to newest
	// ended holds the finished releases, which have a saved stack state. open is the deployment in progress,
	// or nil if there is none.
	ended []*api.StoredRelease
	open  *api.StoredRelease
}

func historyOf(v *store.View, stack string) history {
	h := history{view: v, stack: stack, all: releases.Of(v, stack)}
	h.ended = h.all
	if n := len(h.all); n > 0 && h.all[n-1].Result == api.ReleaseDeploying {
		h.ended, h.open = h.all[:n-1], h.all[n-1]
	}
	return h
}

// last returns the newest finished release, or nil if there is none.
func (h history) last() *api.StoredRelease {
	if len(h.ended) == 0 {
		return nil
	}
	return h.ended[len(h.ended)-1]
}

// next returns the number that the next finished release will get.
func (h history) next() uint64 {
	if last := h.last(); last != nil {
		return last.Number + 1
	}
	return 1
}

// states returns the state of the stack that was saved in the last release, and the current state of the stack.
func (h history) states() (was, is *releases.State, err error) {
	was = &releases.State{}
	if last := h.last(); last != nil {
		if was, err = releases.StateOf(h.view, last); err != nil {
			return nil, nil, err
		}
	}
	return was, stateOf(h.view, h.stack, was), nil
}

// History returns the releases of a stack, the newest first.
func History(c *control.Control, stack string) ([]api.Release, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return nil, err
	}
	out := []api.Release{}
	for _, r := range slices.Backward(releases.Of(c.View(), stack)) {
		out = append(out, r.Release)
	}
	return out, nil
}

// Drift returns the names of the services in a stack that have changed since the release with an ID. If the ID is
// "", the last release up to the given time is used. Services that were added,
// removed, stopped or started are included. Changes made
// by autoscaling or by automatic image updates (shoal.follow) are ignored.
func Drift(v *store.View, stack, release string, since time.Time) (names []string) {
	ended := historyOf(v, stack).ended
	if len(ended) == 0 {
		return nil
	}
	// If the release is no longer stored, use the oldest release that is.
	i := max(0, lastIndex(ended, func(r *api.StoredRelease) bool {
		return r.Release.ID == release || release == "" && !r.Time.After(since)
	}))
	was, err := releases.StateOf(v, ended[i])
	if err != nil {
		// The release's saved state cannot be read. The error is ignored here, because a rollback to this
		// release would report it.
		return nil
	}
	is := stateOf(v, stack, was)
	for _, c := range compare(stack, was, is) {
		if c.service != "" && c.kinds&^(followed|adopted) != 0 {
			names = append(names, c.service)
		}
	}
	for _, s := range is.Services {
		if old := was.Service(s.Name); old != nil && old.Spec.Labels[api.StoppedLabel] != s.Spec.Labels[api.StoppedLabel] {
			names = append(names, s.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func deployed(r *api.StoredRelease) bool { return !r.Outside && r.Type != api.ReleaseOfOneOff }

func lastIndex(list []*api.StoredRelease, fits func(*api.StoredRelease) bool) int {
	for i, r := range slices.Backward(list) {
		if fits(r) {
			return i
		}
	}
	return -1
}

// These constants limit the number and total size of the releases that are kept for each stack.
const (
	keptReleases = 20
	keptBytes    = 4 << 20
)

// surplus returns the oldest releases of a stack that exceed the limits of the release history. It never returns the
// releases that rollbacks and Drift need: the two newest releases, the target of a revert, the last good release, the last
// deployment, and the releases with a restore point.
func surplus(v *store.View, stack string) (out []*api.StoredRelease) {
	ended := releases.Of(v, stack)
	n, size := len(ended), 0
	for _, r := range ended {
		size += r.StateSize
	}
	previous, last := ended[max(0, n-2)], ended[n-1]
	needed := []uint64{previous.Number, previous.Standing.Current, last.Number, last.Standing.Good}
	if i := lastIndex(ended, deployed); i >= 0 {
		needed = append(needed, ended[i].Number)
	}
	for p := range v.RestorePoints.By(store.ByStack, stack) {
		needed = append(needed, p.Release)
	}
	for _, r := range ended {
		if (n > keptReleases || size > keptBytes) && !slices.Contains(needed, r.Number) {
			out, n, size = append(out, r), n-1, size-r.StateSize
		}
	}
	return out
}

// errOutdated aborts a change to a stack's release history because another request changed the history first.
var errOutdated = errdefs.ErrConflict.WithMessage("the releases of the stack were changed by other requests in the meantime")

// editRetries limits how often a change is attempted when concurrent requests keep modifying the stack's
// release history.
const editRetries = 10

// edit calls change with the release history of a stack. It retries if another request modifies the history first.
func edit(c *control.Control, stack string, change func(history) error) (err error) {
	// the secret and config versions that the release refers to must not be removed before the release is written
	c.References.RLock()
	defer c.References.RUnlock()
	for range editRetries {
		if err = change(historyOf(c.View(), stack)); !errors.Is(err, errOutdated) && !errdefs.IsAlreadyExists(err) {
			break
		}
	}
	return err
}

// update runs a transaction if the release history has not changed since it was read. Releases are internal
// data of the managers, so the transaction does not go through the guard that checks client requests.
func (h history) update(ctx context.Context, c *control.Control, fn func(tx *store.Tx) error) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		if err := control.CheckDeployment(ctx, tx); err != nil {
			return err
		}
		same := func(a, b *api.StoredRelease) bool { return a.Meta.ID == b.Meta.ID && a.Version == b.Version }
		if !slices.EqualFunc(releases.Of(&tx.View, h.stack), h.all, same) {
			return errOutdated
		}
		for _, r := range h.all {
			tx.Check(r)
		}
		return fn(tx)
	})
}

// write stores a release as the newest release of the stack, replacing any release with the same number, and calls also in
// that transaction. If the write fails, secrets.CollectFiles removes the leftover data chunks.
func (h history) write(ctx context.Context, c *control.Control, r api.Release, state *releases.State, also func(*store.Tx) error) error {
	next, chunks, err := releases.New(h.stack, r, state)
	if err != nil {
		return err
	}
	// Only a small last chunk is sure to fit into one Raft entry together with two releases, a deployment and its log.
	for ; len(chunks) > 0 && len(chunks[0].Data.Reveal()) > api.ChunkSize/8; chunks = chunks[1:] {
		if err := c.Store.Update(ctx, func(tx *store.Tx) error { return tx.Put(chunks[0]) }); err != nil {
			return err
		}
	}
	return h.update(ctx, c, func(tx *store.Tx) error {
		i := lastIndex(h.all, func(o *api.StoredRelease) bool { return o.Number < r.Number })
		err := deleteAll(tx, h.all[i+1:])
		if i >= 0 && h.all[i].Result == api.ReleaseConverging {
			overtaken := *h.all[i]
			overtaken.Result = api.ReleaseUnfinished
			err = errors.Join(err, releases.Put(tx, &overtaken))
		}
		for _, chunk := range chunks {
			err = errors.Join(err, tx.Put(chunk))
		}
		if err := errors.Join(err, releases.Put(tx, new(*next))); err != nil {
			return err
		}
		return errors.Join(deleteAll(tx, surplus(&tx.View, h.stack)), also(tx))
	})
}

func deleteAll(tx *store.Tx, list []*api.StoredRelease) (err error) {
	for _, r := range list {
		err = errors.Join(err, releases.Delete(tx, r))
	}
	return err
}
