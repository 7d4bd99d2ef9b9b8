package service

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// step is a part of a plan that is applied as a whole or not at all: the changes of one
// slot, of the service itself, or some history to delete.
type step struct {
	serviceID string
	service   *api.Service // as it was when the plan was made; nil: it must not exist
	puts      []api.Object
	deletes   []api.Object
	volumes   []*api.Volume // that it is based on
}

// steps lists what a plan changes.
func (p *planner) steps() (out []step) {
	add := func(s step) {
		if len(s.puts)+len(s.deletes) > 0 {
			s.serviceID, s.service = p.serviceID, p.service
			out = append(out, s)
		}
	}
	if p.changed != nil {
		add(step{puts: []api.Object{p.changed}})
	}
	for _, s := range p.slots {
		add(step{puts: s.puts(), volumes: p.volumesOf(s)})
	}
	// History is deleted last: there may be any amount of it.
	for _, s := range p.slots {
		for chunk := range slices.Chunk(s.deletes(), maxDeletes) {
			add(step{deletes: chunk})
		}
	}
	for _, r := range p.dropped {
		add(step{deletes: []api.Object{r}})
	}
	return out
}

// maxDeletes bounds how many tasks one step deletes, so that it fits into a transaction
// whatever their size.
const maxDeletes = 64

func (s *slot) puts() (out []api.Object) {
	for _, t := range s.tasks {
		if !t.gone && t.Task != t.before {
			out = append(out, t.Task)
		}
		for _, v := range t.homes {
			out = append(out, v)
		}
	}
	return out
}

func (s *slot) deletes() (out []api.Object) {
	for _, t := range s.tasks {
		if t.gone && t.before != nil {
			out = append(out, t.before)
		}
	}
	return out
}

// holds reports whether the step's objects are unchanged since the plan was made. Each
// object carries the version that the plan was based on.
func (s *step) holds(tx *store.Tx) bool {
	if now, ok := tx.Services.Get(s.serviceID); ok != (s.service != nil) || ok && now.Version != s.service.Version {
		return false
	}
	for _, o := range append(s.puts[:len(s.puts):len(s.puts)], s.deletes...) {
		if version(tx, o) != o.GetMeta().Version {
			return false
		}
	}
	return !slices.ContainsFunc(s.volumes, func(v *api.Volume) bool { return version(tx, v) != v.Version })
}

// version returns the present version of an object; 0 if it does not exist.
func version(tx *store.Tx, o api.Object) uint64 {
	switch o := o.(type) {
	case *api.Task:
		if now, ok := tx.Tasks.Get(o.ID); ok {
			return now.Version
		}
	case *api.Service:
		if now, ok := tx.Services.Get(o.ID); ok {
			return now.Version
		}
	case *api.Volume:
		if now, ok := tx.Volumes.Get(o.ID); ok {
			return now.Version
		}
	case *api.Revision:
		if now, ok := tx.Revisions.Get(o.ID); ok {
			return now.Version
		}
	}
	return 0
}

// given lists the addresses that the step assigns and that the store does not have yet.
func (s *step) given(v *store.View) (out []lease) {
	for _, o := range s.puts {
		var leases []lease
		switch o := o.(type) {
		case *api.Task:
			leases = taskLeases(o)
		case *api.Service:
			leases = vipLeases(o)
		}
		had := storedLeases(v, o)
		for _, a := range leases {
			if !contains(had, a) {
				out = append(out, a)
			}
		}
	}
	return out
}

func (t *leaderState) write(tx *store.Tx, s step) error {
	for _, o := range s.puts {
		// Only a rollback gives a service another revision here.
		if is, ok := o.(*api.Service); ok && t.onRollback != nil {
			if was, ok := tx.Services.Get(is.ID); ok && was.Revision != is.Revision {
				if err := t.onRollback(tx, was, is); err != nil {
					return err
				}
			}
		}
		if err := tx.Put(o); err != nil {
			return err
		}
	}
	for _, o := range s.deletes {
		if err := tx.Delete(o.Kind(), o.GetMeta().ID); err != nil {
			return err
		}
	}
	if s.service != nil {
		tx.Check(s.service)
	}
	for _, v := range s.volumes {
		tx.Check(v)
	}
	return nil
}

// batchSize is how many steps go into one transaction. A task takes well under a
// kilobyte, so they usually fit; otherwise the batch is split.
const batchSize = 256

// batch collects the steps of a round and commits them in few transactions.
type batch struct {
	leader *leaderState
	steps  []step
}

func (b *batch) add(ctx context.Context, steps []step) {
	b.steps = append(b.steps, steps...)
	for len(b.steps) >= batchSize {
		b.commit(ctx, batchSize)
	}
}

func (b *batch) flush(ctx context.Context) {
	for len(b.steps) > 0 {
		b.commit(ctx, min(len(b.steps), batchSize))
	}
}

// commit writes the first n steps, or fewer if they are too large for one transaction.
// Outdated steps are planned again.
func (b *batch) commit(ctx context.Context, n int) {
	var stale []step
	err := b.leader.store.Update(ctx, func(tx *store.Tx) error {
		stale = nil
		for _, s := range b.steps[:n] {
			holds := s.holds(tx)
			if holds {
				var err error
				if holds, err = b.leader.leases.commitSubnets(tx, s.given(&tx.View)); err != nil {
					return err
				}
			}
			if !holds {
				stale = append(stale, s)
			} else if err := b.leader.write(tx, s); err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, store.ErrTooLarge) && n > 1 {
		b.commit(ctx, n/2)
		return
	}
	if err != nil {
		b.leader.failed(ctx, b.steps[:n], err)
	} else {
		b.leader.stale(stale)
	}
	b.steps = b.steps[n:]
}

// stale reverts what was planned for outdated steps, and plans their services again.
// The change that outdated them is in the store, or in the feed.
func (t *leaderState) stale(steps []step) {
	if len(steps) == 0 {
		return
	}
	v, now := t.store.View(), time.Now()
	for _, s := range steps {
		t.delayQueue.set(s.serviceID, now)
		t.revert(v, s, false)
	}
}

// failed handles a transaction that failed, or whose outcome is unknown. If it is
// unknown, its addresses stay leased, because a deposed leader's entry may still be
// applied; the next leader starts from what the store has. After a certain failure they
// are free again, or each retry would use up new ones.
func (t *leaderState) failed(ctx context.Context, steps []step, err error) {
	if ctx.Err() != nil {
		return
	}
	t.log.Log(store.LogLevel(err), "cannot save changes to services", zap.Int("steps", len(steps)), zap.Error(err))
	v, again := t.store.View(), time.Now().Add(retryDelay)
	for _, s := range steps {
		t.delayQueue.set(s.serviceID, again)
		t.revert(v, s, errdefs.IsUnknown(err))
	}
}

// revert resets what is remembered of a step's objects to what the store has.
func (t *leaderState) revert(v *store.View, s step, keepLeases bool) {
	for _, o := range s.puts {
		id := o.GetMeta().ID
		if task, ok := o.(*api.Task); ok {
			t.nodes.RemoveTask(task.ID)
			if now, ok := v.Tasks.Get(id); ok {
				r, _ := v.Revisions.Get(now.Revision)
				t.nodes.SetTask(now, r)
			}
		}
		if !keepLeases {
			t.leases.set(id, storedLeases(v, o))
		}
	}
}

// storedLeases returns the addresses that an object has in the store.
func storedLeases(v *store.View, o api.Object) []lease {
	switch o := o.(type) {
	case *api.Task:
		if now, ok := v.Tasks.Get(o.ID); ok {
			return taskLeases(now)
		}
	case *api.Service:
		if now, ok := v.Services.Get(o.ID); ok {
			return vipLeases(now)
		}
	}
	return nil
}
