package store

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/containerd/errdefs"
)

// A raft log entry has a fixed overhead on each manager that exceeds the cost of the changes in it.
// Transactions that arrive while others are being committed therefore wait, and are batched into the next
// entry.

const (
	// entriesAtOnce is how many transactions are committed concurrently before batching begins. While the leader
	// waits for the followers to acknowledge one entry, it writes the next. Batches are committed one at a time,
	// because two concurrent batches would be half as large, and need twice as many disk syncs.
	entriesAtOnce = 2

	// maxShared is the maximum total size, in bytes, of the changes that are batched into one raft log entry.
	maxShared = 128 << 10
)

// UnknownOutcomeError means that a change was proposed, but this node does not know
// its outcome: it may take effect, now or later, or never. Retry only idempotent
// changes.
type UnknownOutcomeError struct {
	Cause error
	// LeaderChanged is true if the outcome is unknown because this node lost leadership, rather than because
	// a write failed.
	LeaderChanged bool
}

func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("the outcome of the change is not known, it may or may not take effect: %v", e.Cause)
}

func (e *UnknownOutcomeError) Unwrap() []error { return []error{e.Cause, errdefs.ErrUnknown} }

// proposal is a transaction that is waiting to be committed to the raft log.
type proposal struct {
	ctx     context.Context // ctx is the context of the caller that submitted the transaction.
	changes []Change
	text    []byte     // text holds the changes encoded as JSON.
	alone   bool       // alone is true if the transaction has its own raft log entry and is not batched.
	ended   chan error // ended receives the result exactly once.
}

// group batches the transactions that are waiting for a raft log entry.
type group struct {
	mu      sync.Mutex
	waiting []*proposal
	direct  int // direct counts the transactions that are being committed without having waited.
	// batching is true while Store.proposeAll runs.
	batching bool
	// callers counts the callers of the current batch that have not returned from Store.commit.
	callers sync.WaitGroup
}

// enter reports whether a proposal may get its own log entry immediately. Otherwise the proposal is queued
// for the next entry.
func (g *group) enter(p *proposal) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.alone = !g.batching && g.direct < entriesAtOnce
	if p.alone {
		g.direct++
	} else {
		g.waiting = append(g.waiting, p)
	}
	return p.alone
}

// endDirect records the end of a commit that did not wait. It reports whether the caller must start batching.
func (g *group) endDirect() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.direct--
	if g.batching || len(g.waiting) == 0 {
		return false
	}
	g.batching = true
	return true
}

// next returns the waiting transactions that are batched into the next raft log entry. If no transactions are
// waiting, batching ends.
func (g *group) next() []*proposal {
	// The callers of the last batch have their results, and need only a CPU to return. Letting them run first
	// adds their next transactions to this batch, which saves them the wait for one more disk sync.
	g.callers.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	var shared []*proposal
	shared, g.waiting = share(g.waiting)
	g.batching = len(shared) > 0
	g.callers.Add(len(shared))
	if len(shared) == 1 {
		shared[0].alone = true
	}
	return shared
}

// leave removes a proposal from the queue, and reports whether the proposal was still waiting. A removed
// proposal is never written to the log.
func (g *group) leave(p *proposal) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, w := range g.waiting {
		if w == p {
			g.waiting = append(g.waiting[:i:i], g.waiting[i+1:]...)
			return true
		}
	}
	return false
}

// share splits proposals into those that can be batched into one log entry and the rest. Within an entry, all
// version checks run before any change is applied, so no transaction in a batch may depend on an object that
// another transaction in the batch changes.
func share(waiting []*proposal) (shared, rest []*proposal) {
	written, size := make(map[key]bool, len(waiting)), 0
	for _, p := range waiting {
		if len(shared) > 0 && (size+len(p.text) > maxShared || p.touches(written)) {
			rest = append(rest, p)
			continue
		}
		shared, size = append(shared, p), size+len(p.text)
		for _, c := range p.changes {
			if c.Op != OpCheck {
				written[key{c.Kind, c.ID}] = true
			}
		}
	}
	return shared, rest
}

func (p *proposal) touches(written map[key]bool) bool {
	for _, c := range p.changes {
		if written[key{c.Kind, c.ID}] {
			return true
		}
	}
	return false
}

// commit writes a transaction to the raft log and returns the result.
func (s *Store) commit(ctx context.Context, changes []Change, text []byte) error {
	p := &proposal{ctx: ctx, changes: changes, text: text, ended: make(chan error, 1)}
	if s.group.enter(p) {
		err := s.proposer.Apply(ctx, s.entry(p))
		if s.group.endDirect() {
			go s.proposeAll()
		}
		return err
	}
	select {
	case err := <-p.ended:
		s.group.callers.Done()
		return err
	case <-ctx.Done():
	}
	if s.group.leave(p) {
		return ctx.Err()
	}
	s.group.callers.Done()
	if p.alone {
		return <-p.ended // Wait for the proposer's result, because only the proposer knows whether the transaction was proposed.
	}
	return &UnknownOutcomeError{Cause: ctx.Err()}
}

// proposeAll proposes the waiting transactions, and continues with transactions that arrive in the meantime
// until none are left.
func (s *Store) proposeAll() {
	for next := s.group.next(); len(next) > 0; next = s.group.next() {
		var err error
		if next = s.rejectOutdated(next); len(next) > 0 {
			ctx, done := whileAnyWaits(next)
			err = s.proposer.Apply(ctx, s.entry(next...))
			done()
		}
		if len(next) > 1 && refused(err) {
			s.proposeEach(next)
			continue
		}
		for _, p := range next {
			p.ended <- err
		}
	}
}

// rejectOutdated fails the transactions that conflict with changes applied since they began, and returns the
// remaining transactions.
func (s *Store) rejectOutdated(all []*proposal) (others []*proposal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range all {
		if err := s.check(p.changes); err != nil {
			p.ended <- err
		} else {
			others = append(others, p)
		}
	}
	return others
}

// refused reports whether a log entry had no effect because one of its changes conflicted with the current state.
func refused(err error) bool {
	return errors.Is(err, ErrConflict) || errdefs.IsAlreadyExists(err)
}

// proposeEach proposes each transaction in its own log entry, so that a rejected transaction does not affect
// the others.
func (s *Store) proposeEach(all []*proposal) {
	var each sync.WaitGroup
	for _, p := range all {
		each.Go(func() { p.ended <- s.proposer.Apply(p.ctx, s.entry(p)) })
	}
	each.Wait()
}

// whileAnyWaits returns a context that is canceled when the callers of all the proposals have stopped waiting.
func whileAnyWaits(all []*proposal) (ctx context.Context, done func()) {
	if len(all) == 1 {
		return all[0].ctx, func() {}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(all[0].ctx))
	go func() {
		defer cancel()
		for _, p := range all {
			select {
			case <-p.ctx.Done():
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}

// entry encodes transactions as one raft log entry.
func (s *Store) entry(all ...*proposal) []byte {
	texts := make([][]byte, len(all))
	for i, p := range all {
		texts[i] = p.text
	}
	return encodeTxn(s.now().UTC(), texts...)
}
