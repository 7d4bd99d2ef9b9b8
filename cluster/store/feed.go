package store

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Dirty identifies an object that has changed since the last call to Feed.Take.
type Dirty struct {
	Kind api.Kind
	ID   string
	// Old is the object as it was at the last call to Take, or nil if it did not exist then. The object's
	// current state is in the store's read-only snapshot (View), unless the object was deleted.
	Old api.Object
	// Last is the object as it was before its latest change. So it is the final state of a deleted object.
	Last api.Object
}

// Feed collects the objects that have changed in the store. It is a set rather than a queue, so it holds each
// object only once, however slow the reader is.
type Feed struct {
	store *Store
	kinds map[api.Kind]bool

	mu    sync.Mutex
	dirty []Dirty     // dirty is ordered by each object's first change, which is the fastest order for looking the objects up.
	has   map[key]int // positions in dirty
	all   bool
	ready notify.Chan
}

// Watch returns a feed of changes to objects of the given kinds. The first call to Take reports that
// everything has changed, so that the reader starts from a full View. The caller must close the feed.
func (s *Store) Watch(kinds ...api.Kind) *Feed {
	f := &Feed{store: s, kinds: map[api.Kind]bool{}, has: map[key]int{}, all: true, ready: notify.NewChan()}
	for _, k := range kinds {
		f.kinds[k] = true
	}
	f.ready <- struct{}{}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.feeds = append(s.feeds, f)
	return f
}

// Ready returns a channel that is notified when there are changes for Take to return.
func (f *Feed) Ready() <-chan struct{} { return f.ready }

// manyDirty is the number of changes above which a feed replaces its map instead of clearing it, because a
// cleared map keeps its memory.
const manyDirty = 1000

// Take returns the changes and empties the feed. If all is true, every object may have changed and dirty is
// nil; this happens at the first call and after a snapshot was restored. A View that is taken afterwards
// includes at least these changes.
func (f *Feed) Take() (dirty []Dirty, all bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	dirty, f.dirty = f.dirty, nil
	all, f.all = f.all, false
	if len(f.has) > manyDirty {
		f.has = map[key]int{}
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

// RunOnChange calls the function do immediately, and again after every change to objects of the given kinds.
// If do returns a nonzero duration, it is also called again after that duration. RunOnChange returns when ctx
// is canceled.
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
		if i, ok := f.has[k]; ok {
			f.dirty[i].Last = old
		} else {
			f.has[k] = len(f.dirty)
			f.dirty = append(f.dirty, Dirty{Kind: kind, ID: id, Old: old, Last: old})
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

// TakeView empties the feed and returns its changes together with a View that includes exactly those changes.
// Later changes are in neither the View nor the returned list.
func (f *Feed) TakeView() (v *View, dirty []Dirty, all bool) {
	f.store.mu.Lock()
	defer f.store.mu.Unlock()
	dirty, all = f.Take()
	return f.store.viewLocked(), dirty, all
}
