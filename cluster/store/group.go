package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/containerd/errdefs"
)

// An entry of the log costs each manager more than the changes in it. So transactions that arrive
// while others are being committed wait, and share the next entry.

const (
	// entriesAtOnce is how many entries are committed at the same time: while one is on its way back from
	// the followers, the leader writes the next.
	entriesAtOnce = 2

	// maxShared bounds the changes in a shared entry, in bytes.
	maxShared = 128 << 10
)

// UnknownOutcomeError means that a change was proposed, but this node does not know
// its outcome: it may take effect, now or later, or never. Retry only idempotent
// changes.
type UnknownOutcomeError struct {
	Cause error
	// LeaderChanged is set if the cause is that this node lost its leadership, and not a failed write.
	LeaderChanged bool
}

func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("the outcome of the change is not known, it may or may not take effect: %v", e.Cause)
}

func (e *UnknownOutcomeError) Unwrap() []error { return []error{e.Cause, errdefs.ErrUnknown} }

// proposal is a transaction on its way into the log.
type proposal struct {
	ctx     context.Context // its caller's
	changes []Change
	text    []byte     // the changes in JSON
	alone   bool       // it has an entry of its own
	ended   chan error // receives once
}

// group has the transactions that wait for an entry.
type group struct {
	mu      sync.Mutex
	waiting []*proposal
	size    int // of their texts
	open    int // entries that are being committed, or gathered

	committing int       // those of them that the proposer has
	expected   int       // callers that a shared entry has just answered, and that may write again
	gathered   sync.Cond // see complete
}

// enter reports whether a proposal may have an entry at once. Otherwise it waits for the next one.
func (g *group) enter(p *proposal) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expected = max(0, g.expected-1)
	if p.alone = g.open < entriesAtOnce; p.alone {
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

// complete reports whether the next entry should wait no longer. It cannot overtake one that is being committed,
// so meanwhile it waits for callers that were just answered: each of them would otherwise miss a sync.
func (g *group) complete() bool { return g.committing == 0 || g.expected == 0 || g.size >= maxShared }

// committed notes the end of an entry, before its callers are answered.
func (g *group) committed(callers int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.committing--; callers > 1 {
		g.expected = callers
	}
	g.gathered.Broadcast()
}

// next returns the proposals that share the next entry. If there are none, the caller's entry was the last.
func (g *group) next() []*proposal {
	g.mu.Lock()
	defer g.mu.Unlock()
	for !g.complete() {
		g.gathered.Wait()
	}
	var shared []*proposal
	if shared, g.waiting = share(g.waiting); len(shared) == 0 {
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

// idle gives up the caller's place if no proposal waits, and reports whether it did.
func (g *group) idle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) > 0 {
		return false
	}
	g.open--
	return true
}

// leave reports whether a proposal was still waiting. It then gets into no entry.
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

// share divides proposals into those that can share an entry and the rest. In an entry, all conditions are
// checked before anything changes. So none of its transactions may depend on what another one changes.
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

// commit brings a transaction into the log and returns the result.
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
		return <-p.ended // the proposer knows whether it was proposed
	}
	return &UnknownOutcomeError{Cause: ctx.Err()}
}

// proposeAll proposes the transactions that wait, and then those that have come meanwhile.
func (s *Store) proposeAll() {
	for next := s.group.next(); len(next) > 0; next = s.group.next() {
		var err error
		if next = s.answerOutdated(next); len(next) > 0 {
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

// answerOutdated ends transactions that conflict with what was applied since they began, and returns the others.
func (s *Store) answerOutdated(all []*proposal) (others []*proposal) {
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

// refused reports whether an entry changed nothing because the state did not allow one of its changes.
func refused(err error) bool {
	return errors.Is(err, ErrConflict) || errdefs.IsAlreadyExists(err)
}

// proposeEach proposes transactions one by one, so that those which are refused do not affect the others.
func (s *Store) proposeEach(all []*proposal) {
	var each sync.WaitGroup
	for _, p := range all {
		each.Go(func() { p.ended <- s.proposer.Apply(p.ctx, s.entry(p)) })
	}
	each.Wait()
}

// whileAnyWaits returns a context that ends when all callers have stopped waiting.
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

// entry returns the entry of the log for transactions.
func (s *Store) entry(all ...*proposal) []byte {
	texts := make([][]byte, len(all))
	for i, p := range all {
		texts[i] = p.text
	}
	return encodeTxn(s.now().UTC(), texts...)
}
