package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/containerd/errdefs"
)

// A raft log entry has a fixed overhead on each manager that exceeds the cost of the changes in it.
// Transactions that arrive while others are being committed therefore wait, and are batched into the next
// entry.

const (
	// entriesAtOnce is how many raft log entries are committed concurrently. While the leader waits for the
	// followers to acknowledge one entry, it writes the next.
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
	size    int // size is the total size of the waiting transactions' JSON.
	open    int // open counts the log entries that are being committed or assembled.

	// committing counts the raft log entries that have been submitted to raft and whose commit has not finished yet.
	committing int
	expected   int // expected counts the callers whose batched entry has just been committed, and who may soon write again.
	// gathered is signaled when the next batch of transactions may be ready to be proposed to raft; see complete.
	gathered sync.Cond
}

// enter reports whether a proposal may get its own log entry immediately. Otherwise the proposal is queued
// for the next entry.
func (g *group) enter(p *proposal) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expected = max(0, g.expected-1)
	p.alone = g.open < entriesAtOnce
	if p.alone {
		g.open++
		g.committing++
	} else {
		g.waiting, g.size = append(g.waiting, p), g.size+len(p.text)
	}
	if g.complete() {
		g.gathered.Broadcast()
	}
	return p.alone
}

// complete reports whether the next log entry should be proposed now. An entry cannot overtake an entry that
// is still being committed, so it uses that time to wait for callers that just got their result and may write
// again. Otherwise each of those callers would have to wait for one more disk sync.
func (g *group) complete() bool { return g.committing == 0 || g.expected == 0 || g.size >= maxShared }

// committed records that the commit of a log entry has finished. It is called before the entry's callers get
// their result.
func (g *group) committed(callers int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.committing--; callers > 1 {
		g.expected = callers
	}
	g.gathered.Broadcast()
}

// next returns the waiting transactions that are batched into the next raft log entry. If no transactions are
// waiting, next releases the caller's slot for committing log entries.
func (g *group) next() []*proposal {
	g.mu.Lock()
	defer g.mu.Unlock()
	for !g.complete() {
		g.gathered.Wait()
	}
	var shared []*proposal
	shared, g.waiting = share(g.waiting)
	if len(shared) == 0 {
		g.open--
		return nil
	}
	g.committing++
	for _, p := range shared {
		g.size -= len(p.text)
	}
	if len(shared) == 1 {
		shared[0].alone = true
	}
	return shared
}

// idle releases the caller's slot for a log entry if no proposal is waiting, and reports whether it did so.
func (g *group) idle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) > 0 {
		return false
	}
	g.open--
	return true
}

// leave removes a proposal from the queue, and reports whether the proposal was still waiting. A removed
// proposal is never written to the log.
func (g *group) leave(p *proposal) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, w := range g.waiting {
		if w == p {
			g.waiting, g.size = append(g.waiting[:i:i], g.waiting[i+1:]...), g.size-len(p.text)
			return true
		}
	}
	return false
}

// share splits proposals into those that can be batched into one log entry and the rest. Within an entry, all
// version checks run before any change is applied, so no transaction in a batch may depend on an object that
// another transaction in the batch changes.
func share(waiting []*proposal) (shared, rest []*proposal) {
	written, size := map[key]bool{}, 0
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
		if s.group.committed(1); !s.group.idle() {
			go s.proposeAll()
		}
		return err
	}
	select {
	case err := <-p.ended:
		return err
	case <-ctx.Done():
	}
	switch {
	case s.group.leave(p):
		return ctx.Err()
	case p.alone:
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
		s.group.committed(len(next))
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
	var left atomic.Int64
	left.Store(int64(len(all)))
	stops := make([]func() bool, len(all))
	for i, p := range all {
		stops[i] = context.AfterFunc(p.ctx, func() {
			if left.Add(-1) == 0 {
				cancel()
			}
		})
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
	}
}

// entry encodes transactions as one raft log entry.
func (s *Store) entry(all ...*proposal) []byte {
	texts := make([][]byte, len(all))
	for i, p := range all {
		texts[i] = p.text
	}
	return encodeTxn(s.now().UTC(), texts...)
}
