package store

import (
	"context"
	"slices"
	"sync"
	"time"

	"shoal/internal/api"
	"shoal/internal/notify"
)

// Dirty identifies an object that changed since the last Take.
type Dirty struct {
	Kind api.Kind
	ID   string
	// Old is the object at the time of the last Take; nil if it did not exist. The
	// View has its current state: none, if it was deleted.
	Old api.Object
}

// Feed collects the changed objects. It is a set, not a queue: however slow the
// reader, it has each object once.
type Feed struct {
	store *Store
	kinds map[api.Kind]bool

	mu    sync.Mutex
	dirty []Dirty // in the order of their first changes, in which looking them up is fastest
	has   map[key]struct{}
	all   bool
	ready notify.Chan
}

// Watch returns a feed of changes to objects of these kinds. The first Take returns
// all, so that the reader starts from a View. The caller must close the feed.
func (s *Store) Watch(kinds ...api.Kind) *Feed {
	f := &Feed{store: s, kinds: map[api.Kind]bool{}, has: map[key]struct{}{}, all: true, ready: notify.NewChan()}
	for _, k := range kinds {
		f.kinds[k] = true
	}
	f.ready <- struct{}{}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.feeds = append(s.feeds, f)
	return f
}

// Ready receives when there is something to Take.
func (f *Feed) Ready() <-chan struct{} { return f.ready }

// manyDirty is from how many changes on a feed frees its map: one that was emptied keeps
// its memory.
const manyDirty = 1000

// Take returns the changes and empties the feed. If all is true, everything may
// have changed (at the start, and after a snapshot was restored) and dirty is nil.
// A View taken afterwards has at least these changes.
func (f *Feed) Take() (dirty []Dirty, all bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	dirty, f.dirty = f.dirty, nil
	all, f.all = f.all, false
	if len(f.has) > manyDirty {
		f.has = map[key]struct{}{}
	}
	clear(f.has)
	select {
	case <-f.ready:
	default:
	}
	if all {
		return nil, true
	}
	return dirty, false
}

// RunOnChange calls do at once, after every change to objects of these kinds, and
// after the duration that do returns, if that is not 0; until ctx ends.
func (s *Store) RunOnChange(ctx context.Context, do func() (again time.Duration), kinds ...api.Kind) error {
	feed := s.Watch(kinds...)
	defer feed.Close()
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
			feed.Take()
		case <-again:
		}
		again = nil
		if wait := do(); wait > 0 {
			again = time.After(wait)
		}
	}
}

// Close unsubscribes the feed.
func (f *Feed) Close() {
	f.store.mu.Lock()
	defer f.store.mu.Unlock()
	f.store.feeds = slices.DeleteFunc(f.store.feeds, func(o *Feed) bool { return o == f })
}

// notify adds a change to the feeds. The caller holds the store's lock.
func (s *Store) notify(kind api.Kind, id string, old api.Object) {
	for _, f := range s.feeds {
		if !f.kinds[kind] {
			continue
		}
		f.mu.Lock()
		k := key{kind, id}
		if _, ok := f.has[k]; !ok {
			f.has[k], f.dirty = struct{}{}, append(f.dirty, Dirty{Kind: kind, ID: id, Old: old})
		}
		f.ready.Notify()
		f.mu.Unlock()
	}
}

// notifyAll marks everything as changed in all feeds. The caller holds the store's
// lock.
func (s *Store) notifyAll() {
	for _, f := range s.feeds {
		f.mu.Lock()
		f.all = true
		f.ready.Notify()
		f.mu.Unlock()
	}
}

// TakeView empties the feed and returns the view that holds exactly the changes so
// far: what changes later is in neither.
func (f *Feed) TakeView() (v *View, dirty []Dirty, all bool) {
	f.store.mu.Lock()
	defer f.store.mu.Unlock()
	dirty, all = f.Take()
	return f.store.viewLocked(), dirty, all
}
