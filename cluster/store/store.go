// Package store has the cluster's objects in memory, with indexes, cheap snapshots
// and a feed of changes. It does not depend on raft: a Proposer brings each
// transaction to Apply. Without a Proposer a transaction is applied at once, so
// that code that uses the store can be tested without a cluster.
package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
)

// MaxTxn bounds an encoded transaction, in bytes. Raft copies an entry to every
// manager within a heartbeat's time; a larger one would delay the heartbeats behind
// it.
const MaxTxn = 512 << 10

// maxFrame is the most that an encoded transaction has besides its changes.
const maxFrame = 64

// conflictRetries bounds how often Update runs its function again. Each conflict
// means that another transaction succeeded.
const conflictRetries = 50

// Proposer brings an encoded transaction to Apply on every manager, and returns the
// result of Apply on this one. An error of kind errdefs.ErrUnknown means that the
// transaction may take effect, now or later; after any other error it does not.
type Proposer interface {
	Apply(ctx context.Context, data []byte) error
}

// Store is the replicated state. All methods are safe for concurrent use.
type Store struct {
	proposer Proposer // nil applies locally
	now      func() time.Time

	mu    sync.Mutex // guards live and the copying of it
	live  *View
	view  atomic.Pointer[View] // copy of live; nil after live has changed
	feeds []*Feed

	group group
	empty *View // its tables decode objects without the lock

	observe Observer // may be nil
}

// Observer is called for each changed object, in the order of the log: old is nil
// if the object is new, now is nil if it was deleted. It runs under the store's
// lock, so it must be fast and must not call the store.
type Observer func(at time.Time, old, now api.Object)

// New returns an empty store that applies its transactions locally.
func New() *Store {
	s := &Store{now: time.Now, live: newView(), empty: newView()}
	s.group.gathered.L = &s.group.mu
	return s
}

// Connect makes Update send transactions through p. It must be called at most once,
// before the first Update.
func (s *Store) Connect(p Proposer) { s.proposer = p }

// Observe sets the observer. It must be called at most once, before the first
// Apply. Changes by a restored snapshot are not reported.
func (s *Store) Observe(o Observer) { s.observe = o }

// View returns the current state.
func (s *Store) View() *View {
	if v := s.view.Load(); v != nil {
		return v
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.viewLocked()
}

func (s *Store) viewLocked() *View {
	v := s.view.Load()
	if v == nil {
		v = s.live.copy()
		s.view.Store(v)
	}
	return v
}

// Node returns a node as View would. After a View, the next entry has to copy what it changes: a
// follower that only looks up its peers is spared that.
func (s *Store) Node(id string) (*api.Node, bool) {
	if v := s.view.Load(); v != nil {
		return v.Nodes.Get(id)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.live.Nodes.Get(id)
}

// begin returns a transaction on the current state.
func (s *Store) begin() *Tx {
	base := s.View()
	return &Tx{View: *base, base: base}
}

// Rehearse returns a transaction that is never committed.
func (s *Store) Rehearse() *Tx { return s.begin() }

// Update runs fn, commits its writes atomically, and returns after they were
// applied here. If another transaction comes first, fn runs again on the newer
// state, so it must have no side effects. If fn returns an error, Update returns
// that and writes nothing.
func (s *Store) Update(ctx context.Context, fn func(tx *Tx) error) error {
	var err error
	for range conflictRetries {
		if err = s.try(ctx, fn); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return err
}

func (s *Store) try(ctx context.Context, fn func(tx *Tx) error) error {
	tx := s.begin()
	tx.alone = true
	if err := fn(tx); err != nil {
		tx.settle() // it may show the caller what to do before another attempt
		return err
	}
	if !tx.writes() {
		return nil
	}
	text := encodeChanges(tx.changes)
	if len(text) > MaxTxn-maxFrame {
		return fmt.Errorf("%w: %d bytes in %d changes, limit %d", ErrTooLarge, len(text), len(tx.changes), MaxTxn-maxFrame)
	}
	if s.proposer == nil {
		return s.apply(encodeTxn(s.now().UTC(), text), func() uint64 { return s.live.Index + 1 })
	}
	return s.commit(ctx, tx.changes, text)
}

// ErrTooLarge means that a transaction does not fit into one raft entry. Bulk
// writers must split theirs; a single object of that size is refused.
var ErrTooLarge = errdefs.ErrInvalidArgument.WithMessage("transaction too large")

// Apply applies a committed transaction. Raft calls it in the order of the log, on
// every manager, so it must not depend on time or randomness. If the transaction is
// outdated, it changes nothing; the error is for its proposer and does not mean a
// failure of the log.
func (s *Store) Apply(index uint64, data []byte) error {
	return s.apply(data, func() uint64 { return index })
}

// apply calls next for the index under the lock.
func (s *Store) apply(data []byte, next func() uint64) error {
	txn, err := decodeTxn(data)
	if err != nil {
		return &unreadable{fmt.Errorf("decode transaction: %w", err)}
	}
	objects, err := s.decode(&txn)
	if err != nil {
		return &unreadable{err}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	index := next()
	defer func() { s.live.Index = index }()
	// Clear it before the first notify: a reader that is notified and asks for a
	// View must wait for the lock, and not get the old one.
	s.view.Store(nil)
	if err := s.check(txn.Changes); err != nil {
		return err
	}
	olds := make([]api.Object, len(txn.Changes))
	for i, c := range txn.Changes {
		if olds[i], err = s.change(index, txn.At, c, objects[i]); err != nil {
			s.undo(txn.Changes[:i], olds)
			return err
		}
	}
	if s.observe == nil {
		return nil
	}
	for i, c := range txn.Changes {
		if c.Op != OpCheck && (olds[i] != nil || objects[i] != nil) {
			s.observe(txn.At, olds[i], objects[i])
		}
	}
	return nil
}

// unreadable means that a committed entry cannot be decoded. If this manager
// skipped it, its state would differ from the others'.
type unreadable struct{ error }

// Unreadable marks the error for the caller of Apply.
func (*unreadable) Unreadable() {}

func (u *unreadable) Unwrap() error { return u.error }

func (s *Store) decode(txn *Txn) ([]api.Object, error) {
	objects, known := make([]api.Object, len(txn.Changes)), specs{}
	for i, c := range txn.Changes {
		t, err := s.empty.table(c.Kind)
		if err != nil {
			return nil, err
		}
		switch c.Op {
		case OpPut:
			if objects[i], err = known.decode(t, c.Object); err != nil {
				return nil, err
			}
		case OpDelete, OpCheck:
		default:
			return nil, fmt.Errorf("unknown operation %q on %s %s", c.Op, c.Kind, c.ID)
		}
	}
	return objects, nil
}

// check returns ErrConflict if an object has another version than changes were based on.
func (s *Store) check(changes []Change) error {
	for _, c := range changes {
		t, err := s.live.table(c.Kind)
		if err != nil {
			return err
		}
		var version uint64
		if o, ok := t.get(c.ID); ok {
			version = o.GetMeta().Version
		}
		if version != c.PrevVersion {
			return ErrConflict
		}
	}
	return nil
}

// change applies one change, and returns the object as it was.
func (s *Store) change(index uint64, at time.Time, c Change, o api.Object) (was api.Object, err error) {
	if c.Op == OpCheck {
		return nil, nil
	}
	t, err := s.live.writable(c.Kind)
	if err != nil {
		return nil, err
	}
	old, existed := t.get(c.ID)
	switch c.Op {
	case OpPut:
		h := o.GetMeta()
		h.Version, h.CreatedAt, h.UpdatedAt = index, at, at
		if existed {
			// The indexes keep the old string of the ID.
			h.ID, h.CreatedAt = old.GetMeta().ID, old.GetMeta().CreatedAt
		}
		s.live.share(o)
		if err := t.put(o); err != nil {
			return nil, err
		}
	case OpDelete:
		t.remove(c.ID)
	}
	s.notify(c.Kind, c.ID, old)
	return old, nil
}

// undo reverts changes, given the objects as they were.
func (s *Store) undo(changes []Change, olds []api.Object) {
	for i, c := range slices.Backward(changes) {
		t, _ := s.live.table(c.Kind) // change has found it
		switch {
		case c.Op == OpCheck:
		case olds[i] == nil:
			t.remove(c.ID)
		default:
			_ = t.put(olds[i]) // cannot fail: it was there a moment ago
		}
	}
}
