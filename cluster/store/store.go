// Package store keeps the cluster's objects in memory, with indexes, cheap snapshots and a feed of changes.
// It does not depend on raft: a Proposer delivers each transaction to Apply. Without a Proposer, a
// transaction is applied immediately, so that code that uses the store can be tested without a cluster.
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

	"github.com/shoal-cluster/shoal/cluster/api"
)

// MaxTxn is the maximum size of an encoded transaction, in bytes. Raft can copy an entry of this size to
// every manager within one heartbeat interval. A larger entry would delay the heartbeats that are queued
// behind it.
const MaxTxn = 512 << 10

// maxFrame is the maximum size in bytes of an encoded transaction's envelope, that is, everything except its changes.
const maxFrame = 64

// conflictRetries limits how often Update reruns its function after a conflict. Each conflict means that
// another transaction succeeded.
const conflictRetries = 50

// Proposer delivers an encoded transaction to Store.Apply on every manager, and returns the result of Apply
// on the local manager. An error of kind errdefs.ErrUnknown means that the transaction may take effect, now
// or later. After any other error, the transaction does not take effect.
type Proposer interface {
	Apply(ctx context.Context, data []byte) error
}

// Store is the replicated state. All methods are safe for concurrent use.
type Store struct {
	proposer Proposer // If proposer is nil, transactions are applied locally.
	now      func() time.Time

	mu    sync.Mutex // mu guards the live field, including while it is copied.
	live  *View
	view  atomic.Pointer[View] // view is a cached copy of live. It is reset to nil when live changes.
	feeds []*Feed

	specVersions specVersions // specVersions is guarded by mu.

	group group
	empty *View // empty is an empty View whose tables are used to decode objects without holding the lock.

	observe       Observer              // may be nil
	observeUpdate func(context.Context) // may be nil
}

// Observer is called for each changed object, in the order of the log: old is nil
// if the object is new, now is nil if it was deleted. It runs under the store's
// lock, so it must be fast and must not call the store.
type Observer func(at time.Time, old, now api.Object)

// New returns an empty store that applies its transactions locally.
func New() *Store {
	return &Store{now: time.Now, live: newView(), empty: newView(), specVersions: specVersions{}}
}

// Fork returns a store that begins with the state of an unfiltered view, and has its own clock. It copies only what is
// changed, and its changes reach no other store.
func Fork(v *View, now func() time.Time) *Store {
	live := *v
	live.own = 0
	s := New()
	s.live, s.now = &live, now
	return s
}

// Connect makes Update send transactions through p. It must be called at most once,
// before the first Update.
func (s *Store) Connect(p Proposer) { s.proposer = p }

// Observe sets the observer. It must be called at most once, before the first
// Apply. Changes by a restored snapshot are not reported.
func (s *Store) Observe(o Observer) { s.observe = o }

// ObserveUpdates sets a function that gets the context of each Update that has been committed through the proposer.
// The proposer itself gets only one context for a batch of transactions. ObserveUpdates must be called at most once,
// before the first Update.
func (s *Store) ObserveUpdates(observe func(context.Context)) { s.observeUpdate = observe }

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

// Node returns the same node as a lookup in View would, but without creating a View. Creating a View forces
// the next log entry to copy the data that it changes. A follower that only looks up its peers avoids that
// cost.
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

// Rehearse returns a transaction for a dry run, which is never committed.
func (s *Store) Rehearse() *Tx { return s.begin() }

// Update runs fn, commits its writes atomically, and returns after they have been applied on this node. If a
// conflicting transaction commits first, fn runs again on the newer state, so fn must have no side effects.
// If fn returns an error, Update returns that error and writes nothing.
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
		// Make the failed transaction's state (View) safe to read, because the caller may still read it to
		// decide what to do before another attempt.
		tx.settle()
		return err
	}
	if !tx.writes() {
		return nil
	}
	if err := tx.keepDataReadable(); err != nil {
		return err
	}
	text := encodeChanges(tx.changes)
	if len(text) > MaxTxn-maxFrame {
		return fmt.Errorf("%w: %d bytes in %d changes, limit %d", ErrTooLarge, len(text), len(tx.changes), MaxTxn-maxFrame)
	}
	if s.proposer == nil {
		return s.apply(encodeTxn(s.now().UTC(), text), func() uint64 { return s.live.Index + 1 })
	}
	err := s.commit(ctx, tx.changes, text)
	reportEffect(ctx, tx.changes, err)
	if err == nil && s.observeUpdate != nil {
		s.observeUpdate(ctx)
	}
	return err
}

// ErrTooLarge means that a transaction does not fit into one raft entry. Callers that write in bulk must
// split their transactions. A single object of that size is rejected.
var ErrTooLarge = errdefs.ErrInvalidArgument.WithMessage("transaction too large")

// Apply applies a committed transaction. Raft calls it in log order on every manager, so it must not depend
// on time or randomness. An outdated transaction changes nothing. The error in that case is meant for the
// transaction's proposer, and does not mean that the raft log has failed.
func (s *Store) Apply(index uint64, data []byte) error {
	return s.apply(data, func() uint64 { return index })
}

// apply applies an encoded transaction. It calls next while holding the lock to get the transaction's index.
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
	// Clear the cached View before the first notification. A reader that is notified and asks for a View must
	// wait for the lock instead of getting the old View.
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

// unreadable is the error for a committed log entry that cannot be decoded. If this manager skipped the
// entry, its state would differ from that of the other managers.
type unreadable struct{ error }

// Unreadable is a marker method that lets the caller of Apply recognize this error.
func (*unreadable) Unreadable() {}

func (u *unreadable) Unwrap() error { return u.error }

func (s *Store) decode(txn *Txn) ([]api.Object, error) {
	objects, known := make([]api.Object, len(txn.Changes)), specs{}
	for i, c := range txn.Changes {
		t, err := s.empty.table(c.Kind)
		if err != nil {
			return nil, err
		}
		switch {
		case c.Op == OpPut || c.resends():
			if objects[i], err = known.decode(t, c.Object); err != nil {
				return nil, err
			}
		case c.Op == OpDelete || c.Op == OpCheck:
		default:
			return nil, fmt.Errorf("unknown operation %q on %s %s", c.Op, c.Kind, c.ID)
		}
	}
	return objects, nil
}

// check returns ErrConflict if an object's current version differs from the version that a change was based on.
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

// change applies one change, and returns the object as it was before the change.
func (s *Store) change(index uint64, at time.Time, c Change, o api.Object) (was api.Object, err error) {
	if c.resends() {
		return s.replaceCopy(c, o)
	}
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
			// Reuse the existing ID string, because the indexes still refer to that string.
			h.ID, h.CreatedAt = old.GetMeta().ID, old.GetMeta().CreatedAt
		}
		s.live.share(o)
		if err := t.put(o); err != nil {
			return nil, err
		}
	case OpDelete:
		t.remove(c.ID)
	}
	s.specVersions.note(c.Kind, c.ID, old, o)
	s.notify(c.Kind, c.ID, old)
	return old, nil
}

// undo reverts changes. olds holds the objects as they were before the changes.
func (s *Store) undo(changes []Change, olds []api.Object) {
	for i, c := range slices.Backward(changes) {
		t, _ := s.live.table(c.Kind) // The lookup cannot fail, because Store.change has already found this table.
		switch {
		case c.Op == OpCheck && olds[i] == nil:
		case olds[i] == nil:
			t.remove(c.ID)
		default:
			_ = t.put(olds[i]) // This call cannot fail, because the object was in the table a moment ago.
		}
	}
}
