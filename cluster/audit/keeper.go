package audit

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Keeper maintains the audit log. It compresses new entries into blocks, and removes blocks that are too old
// or that exceed the log's size limit.
type Keeper struct {
	store *store.Store
	now   func() time.Time
	log   *zap.Logger
}

// NewCompactor returns a Keeper, which compresses new entries of the store's audit log and removes old entries.
func NewCompactor(s *store.Store, log *zap.Logger) *Keeper {
	return &Keeper{store: s, now: time.Now, log: log.Named("audit")}
}

const (
	// packEvery is the minimum time between the creation of two audit log blocks.
	packEvery = time.Second
	// tidyEvery is how often the audit log is checked for expired entries while no new entries arrive.
	tidyEvery = time.Hour
)

// Run maintains the audit log until ctx is canceled. Only the leader may call it.
func (k *Keeper) Run(ctx context.Context) error {
	var last time.Time
	return k.store.RunOnChange(ctx, func() time.Duration {
		if wait := packEvery - time.Since(last); wait > 0 {
			return wait
		}
		last = time.Now()
		if err := k.tidy(ctx); err != nil && ctx.Err() == nil {
			k.log.Warn("cannot compact the audit log; retrying", zap.Error(err))
			return packEvery
		}
		return tidyEvery
	}, api.KindAudit, api.KindCluster)
}

// tidy packs new audit log entries into blocks, merges small blocks and removes old blocks, using small transactions.
func (k *Keeper) tidy(ctx context.Context) error {
	for _, step := range []func(tx *store.Tx) (more bool, err error){pack, k.merge, k.trim} {
		for more := true; more; {
			err := k.store.Update(ctx, func(tx *store.Tx) (err error) {
				more, err = step(tx)
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

const (
	// maxPacked and maxPackedSize limit the number of audit log entries, and the size of their JSON, that one
	// transaction packs into a block.
	maxPacked     = 1000
	maxPackedSize = 256 << 10
	// fullBlock is the size at which an audit log block is no longer merged with other blocks.
	fullBlock = 32 << 10
	// manyBlocks is the number of small blocks from the same day that triggers a merge before the day is
	// over. Without merging, the blocks would consist mostly of their own metadata.
	manyBlocks = 32
	maxRemoved = 1000
)

// pack moves new audit log entries into a compressed block.
func pack(tx *store.Tx) (more bool, err error) {
	start := end(blocksOf(&tx.View))
	at, size := start, 0
	var packed []Line
	var until time.Time
	for _, a := range fresh(&tx.View) {
		if len(packed) >= maxPacked || size >= maxPackedSize {
			more = true
			break
		}
		for _, e := range a.Entries {
			e.Time = entryTime(a, &e)
			l, err := at.add(e)
			if err != nil {
				return false, err
			}
			packed, size, until = append(packed, l), size+len(l.JSON), latest(until, e.Time)
		}
		if err := tx.Delete(api.KindAudit, a.ID); err != nil {
			return false, err
		}
	}
	if len(packed) == 0 {
		return more, nil
	}
	b, err := newBlock(start, packed, at.hash, until)
	if err != nil {
		return false, err
	}
	return more, tx.Put(b)
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// merge combines adjacent small audit log blocks into one block.
func (k *Keeper) merge(tx *store.Tx) (more bool, err error) {
	some := mergeable(blocksOf(&tx.View), k.now())
	if len(some) == 0 {
		return false, nil
	}
	var all []Line
	var until time.Time
	for _, b := range some {
		more, err := lines(b)
		if err != nil {
			return false, err
		}
		all, until = append(all, more...), latest(until, b.Until)
		if err := tx.Delete(api.KindAuditBlock, b.ID); err != nil {
			return false, err
		}
	}
	merged, err := newBlock(chain{some[0].First - 1, some[0].Before}, all, some[len(some)-1].Hash, until)
	if err != nil {
		return false, err
	}
	return true, tx.Put(merged)
}

// mergeable returns adjacent small blocks from the same day, if there are many of them or that day is over.
// Blocks from different days are never merged, because an expired block is removed as a whole.
func mergeable(blocks []*api.AuditBlock, now time.Time) []*api.AuditBlock {
	for i := 0; i < len(blocks); {
		n, sum := 0, 0
		for _, b := range blocks[i:] {
			if sum += len(b.Data); sum > fullBlock || dayOf(b.Until) != dayOf(blocks[i].Until) {
				break
			}
			n++
		}
		if n >= manyBlocks || n > 1 && dayOf(blocks[i].Until) < dayOf(now) {
			return blocks[i : i+n]
		}
		i += max(n, 1)
	}
	return nil
}

func dayOf(t time.Time) int64 { return t.Unix() / int64(day/time.Second) }

// trim removes the oldest audit log blocks if they have expired or the log is too large.
func (k *Keeper) trim(tx *store.Tx) (more bool, err error) {
	blocks := blocksOf(&tx.View)
	s, sent := settingsOf(&tx.View), end(blocks).number
	if s.To != nil {
		sent = deliveryTo(&tx.View, s.To).Sent
	}
	old := excess(blocks, s, sent, k.now())
	if more = len(old) > maxRemoved; more {
		old = old[:maxRemoved]
	}
	for i, b := range old {
		if i < len(blocks)-1 {
			err = tx.Delete(api.KindAuditBlock, b.ID)
		} else { // Keep the last audit log block but remove its entries, because the hash chain continues from that block.
			b = api.Clone(b)
			b.First, b.Before, b.Data = b.Last+1, b.Hash, nil
			err = tx.Put(b)
		}
		if err != nil {
			return false, err
		}
	}
	return more, nil
}

// excess returns the audit log blocks to remove. These are the expired blocks that were already delivered to
// the external receiver, and the oldest blocks for as long as the log is too large. sent is the number of the
// last entry that was delivered.
func excess(blocks []*api.AuditBlock, s Settings, sent uint64, now time.Time) []*api.AuditBlock {
	total := int64(0)
	for _, b := range blocks {
		total += size(b)
	}
	for i, b := range blocks {
		old := s.Keep == 0 || b.Last <= sent && b.Until.Before(now.Add(-s.Keep))
		if last := i == len(blocks)-1; last && count(b) == 0 || !old && count(b) > 0 && total <= s.Size {
			return blocks[:i]
		}
		total -= size(b)
	}
	return blocks
}
