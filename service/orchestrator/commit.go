package orchestrator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// step is a part of a plan that is committed atomically: the changes to one slot, the changes to the service
// itself, or a batch of task history to delete.
type step struct {
	serviceID string
	service   *api.Service // the service as it was when the plan was made; nil means that the service must not exist
	puts      []api.Object
	deletes   []api.Object
	volumes   []*api.Volume // the volumes that the step's decisions depend on
}

// steps splits the plan's changes into steps that are committed atomically.
func (p *draft) steps() (out []step) {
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
	// Delete task history last, because there may be a lot of it.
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

// maxDeletes is the maximum number of tasks that one atomic step of an orchestration plan deletes, so that
// the step fits into a store transaction regardless of the tasks' size.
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

// version returns the current version of an object in the store, or 0 if the object does not exist.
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

// given lists the IP addresses that the step newly assigns, which are not in the store yet.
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
		// A plan changes a service's revision only when it rolls the service back.
		if is, ok := o.(*api.Service); ok {
			if was, ok := tx.Services.Get(is.ID); ok && was.Revision != is.Revision {
				if err := t.recordRollback(tx, was, is); err != nil {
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

func (t *leaderState) recordRollback(tx *store.Tx, was, is *api.Service) error {
	if err := DeclareLabels(tx, is, ChangedVolumes(&tx.View, is, was, nil)); err != nil || t.onRollback == nil {
		return err
	}
	return t.onRollback(tx, was, is)
}

// batchSize is the number of plan steps per store transaction. A task takes well under a kilobyte, so a batch
// usually fits. If it does not, the batch is split.
const batchSize = 256

// batch collects the plan steps of one orchestration round and commits them in few transactions.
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

// commit writes the first n steps, or fewer if they are too large for one transaction. Services with outdated
// steps are planned again.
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

// stale handles the steps of an orchestration plan that could not be committed because their objects have
// changed. It undoes the steps' in-memory effects and schedules their services to be planned again. The
// change that made the steps outdated is already in the store or in the change feed.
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

// failed handles a transaction that failed or whose outcome is unknown. If the outcome is unknown, the
// transaction's IP addresses stay reserved, because a deposed leader's raft entry may still be applied. The
// next leader starts from the contents of the store. After a definite failure the addresses are freed,
// because otherwise each retry would use up new addresses.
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

// revert resets the leader's in-memory state for a step's objects to match the store.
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

// storedLeases returns the IP addresses that an object has in the store.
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
