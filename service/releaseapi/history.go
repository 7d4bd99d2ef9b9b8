package releaseapi

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/releases"
)

// history is the releases of a stack in one view.
type history struct {
	view  *store.View
	stack string
	all   []releases.Stored // the oldest first
	// ended are those with a state, and open is the deployment under way; nil if there is none.
	ended []releases.Stored
	open  *releases.Stored
}

func historyOf(v *store.View, stack string) history {
	h := history{view: v, stack: stack, all: releases.Of(v, stack)}
	h.ended = h.all
	if n := len(h.all); n > 0 && !h.all[n-1].HasState() {
		h.ended, h.open = h.all[:n-1], &h.all[n-1]
	}
	return h
}

// last returns the newest release that has ended; nil if there is none.
func (h history) last() *releases.Stored {
	if len(h.ended) == 0 {
		return nil
	}
	return &h.ended[len(h.ended)-1]
}

// next returns the number of the next release to end.
func (h history) next() uint64 {
	if last := h.last(); last != nil {
		return last.Number + 1
	}
	return 1
}

// states returns the stack as the last release left it, and as it is.
func (h history) states() (was, is *releases.State, err error) {
	was = &releases.State{}
	if last := h.last(); last != nil {
		if was, err = last.State(h.view); err != nil {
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

// Drift returns the names of a stack's services that are not as they were at a time, by its releases, also those
// that were added, removed, stopped or started. What an autoscaler or shoal.follow did does not count.
func Drift(v *store.View, stack string, since time.Time) (names []string) {
	ended := historyOf(v, stack).ended
	if len(ended) == 0 {
		return nil
	}
	i := max(0, lastIndex(ended, func(r releases.Stored) bool { return !r.Time.After(since) })) // or the oldest that is kept
	was, err := ended[i].State(v)
	if err != nil {
		return nil // a rollback reports it
	}
	is := stateOf(v, stack, was)
	for _, c := range compare(stack, was, is) {
		if c.service != "" && c.kinds&^followed != 0 {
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

func deployed(r releases.Stored) bool { return !r.Outside }
func worked(r releases.Stored) bool   { return r.Worked() }

func lastIndex(list []releases.Stored, fits func(releases.Stored) bool) int {
	for i, r := range slices.Backward(list) {
		if fits(r) {
			return i
		}
	}
	return -1
}

// Limits of the history of a stack.
const (
	keptReleases = 20
	keptBytes    = 4 << 20
)

// surplus returns the oldest releases that exceed the limits. What a rollback and Drift need always stays: the last
// two, the last one that worked, and the last deployment.
func surplus(ended []releases.Stored) (out []releases.Stored) {
	n, size := len(ended), 0
	for _, r := range ended {
		size += r.File.Size
	}
	needed := []int{n - 1, n - 2, lastIndex(ended, worked), lastIndex(ended, deployed)}
	for i, r := range ended {
		if (n > keptReleases || size > keptBytes) && !slices.Contains(needed, i) {
			out, n, size = append(out, r), n-1, size-r.File.Size
		}
	}
	return out
}

// errOutdated ends a change of a history that another one has changed first.
var errOutdated = errdefs.ErrConflict.WithMessage("the releases of the stack were changed by other requests in the meantime")

// editRetries bounds how often a history is read again. Each time, another request has changed it.
const editRetries = 10

// edit calls change with the history of a stack, and again if another request changes that first.
func edit(c *control.Control, stack string, change func(history) error) (err error) {
	c.References.RLock() // the versions that a state has must stay until its release is written
	defer c.References.RUnlock()
	for range editRetries {
		if err = change(historyOf(c.View(), stack)); !errors.Is(err, errOutdated) && !errdefs.IsAlreadyExists(err) {
			break
		}
	}
	return err
}

// update runs a transaction if the history is still the same. Releases are the managers' own, so no guard sees it.
func (h history) update(ctx context.Context, c *control.Control, fn func(tx *store.Tx) error) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		same := func(a, b releases.Stored) bool { return a.File.ID == b.File.ID && a.File.Version == b.File.Version }
		if !slices.EqualFunc(releases.Of(&tx.View, h.stack), h.all, same) {
			return errOutdated
		}
		for _, r := range h.all {
			tx.Check(r.File)
		}
		return fn(tx)
	})
}

// write stores a release as the newest one, instead of one with its number. If it fails, fileapi.CollectFiles
// removes the chunks that are left.
func (h history) write(ctx context.Context, c *control.Control, r api.Release, state *releases.State) error {
	next, chunks, err := releases.New(h.stack, r, state)
	if err != nil {
		return err
	}
	for ; len(chunks) > 1; chunks = chunks[1:] {
		if err := c.Store.Update(ctx, func(tx *store.Tx) error { return tx.Put(chunks[0]) }); err != nil {
			return err
		}
	}
	return h.update(ctx, c, func(tx *store.Tx) (err error) {
		i := lastIndex(h.all, func(o releases.Stored) bool { return o.Number < r.Number })
		earlier, going := h.all[:i+1], h.all[i+1:]
		if state != nil {
			if i >= 0 && earlier[i].Result == api.ReleaseConverging {
				overtaken := earlier[i]
				overtaken.Result = api.ReleaseUnfinished
				err = overtaken.Put(tx)
			}
			err = errors.Join(err, tx.Put(chunks[0]))
			going = slices.Concat(going, surplus(append(slices.Clip(earlier), next)))
		}
		return errors.Join(err, deleteAll(tx, going), next.Put(tx))
	})
}

func deleteAll(tx *store.Tx, list []releases.Stored) (err error) {
	for _, r := range list {
		err = errors.Join(err, r.Delete(tx))
	}
	return err
}
