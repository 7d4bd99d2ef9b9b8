package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// slowLog is a fake raft log that commits an entry only when the test allows it.
type slowLog struct {
	*Store
	gate chan struct{}

	mu      sync.Mutex
	entries int
	last    uint64
}

func (l *slowLog) Apply(ctx context.Context, data []byte) error {
	select {
	case <-l.gate:
	case <-ctx.Done():
		return ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries++
	l.last++
	return l.Store.Apply(l.last, data)
}

func newSlowLog() *slowLog {
	l := &slowLog{Store: New(), gate: make(chan struct{})}
	l.Connect(l)
	return l
}

func (l *slowLog) put(ctx context.Context, objects ...api.Object) error {
	return l.Update(ctx, func(tx *Tx) error {
		for _, o := range objects {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		return nil
	})
}

// TestSharedEntry checks that a refused transaction does not affect the other transactions in the same raft
// log entry.
func TestSharedEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, errs := newSlowLog(), make([]error, 20)
		var clients sync.WaitGroup
		write := func(i int, name string) {
			clients.Go(func() { errs[i] = l.put(t.Context(), service(fmt.Sprint("s", i), name)) })
			synctest.Wait()
		}
		for i := range errs {
			write(i, fmt.Sprint("web", i/2*2)) // each name is used twice
		}
		close(l.gate)
		clients.Wait()
		for i := 0; i < len(errs); i += 2 {
			if a, b := errs[i], errs[i+1]; (a == nil) == (b == nil) || !errdefs.IsAlreadyExists(errors.Join(a, b)) {
				t.Errorf("of two services web%d: %v, %v", i, a, b)
			}
		}
		if n := l.View().Services.Len(); n != len(errs)/2 {
			t.Errorf("%d services", n)
		}
		synctest.Wait() // Batching ends after the last caller has returned.
		before := l.entries
		l.gate = make(chan struct{})
		for i := range errs {
			write(i, fmt.Sprint("db", i))
		}
		close(l.gate)
		clients.Wait()
		if err := errors.Join(errs...); err != nil {
			t.Error(err)
		}
		if n := l.entries - before; n != entriesAtOnce+1 {
			t.Errorf("%d entries for %d transactions", n, len(errs))
		}
	})
}

// TestSharedObject checks that transactions that change the same object do not share a raft log entry, and
// that no update is lost.
func TestSharedObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSlowLog()
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() {
				if err := l.Update(t.Context(), func(tx *Tx) error {
					s := service("s", "0")
					if old, ok := tx.Services.Get("s"); ok {
						s = service("s", old.Spec.Name+"0")
					}
					return tx.Put(s)
				}); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		close(l.gate)
		clients.Wait()
		if s, _ := l.View().Services.Get("s"); len(s.Spec.Name) != 20 {
			t.Errorf("%d of 20 changes", len(s.Spec.Name))
		}
	})
}

// TestGivenUp checks that a caller whose context is canceled learns whether its change may still take effect.
func TestGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSlowLog()
		var clients sync.WaitGroup
		write := func(ctx context.Context, id string) *error {
			err := new(error)
			clients.Go(func() { *err = l.put(ctx, service(id, id)) })
			synctest.Wait()
			return err
		}
		for i := range entriesAtOnce {
			write(t.Context(), fmt.Sprint("first", i))
		}
		ctx, cancel := context.WithCancel(t.Context())
		waiting := write(ctx, "waiting")
		cancel()
		synctest.Wait()
		if !errors.Is(*waiting, context.Canceled) || errdefs.IsUnknown(*waiting) {
			t.Errorf("nothing was proposed: %v", *waiting)
		}
		ctx, cancel = context.WithCancel(t.Context())
		proposed, other := write(ctx, "proposed"), write(t.Context(), "other")
		l.gate <- struct{}{}
		synctest.Wait() // the two writes share a log entry that is not committed yet
		cancel()
		synctest.Wait()
		if !errdefs.IsUnknown(*proposed) {
			t.Errorf("the entry may still be committed: %v", *proposed)
		}
		close(l.gate)
		clients.Wait()
		if *other != nil {
			t.Errorf("the other one waited: %v", *other)
		}
		if _, ok := l.View().Services.Get("waiting"); ok {
			t.Error("a change was made that had been given up")
		}
	})
}

// TestOneBatchAtATime checks that all transactions that arrive during the commit of a batch share the next entry, and
// that transactions stop waiting for each other afterwards.
func TestOneBatchAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, written := newSlowLog(), 0
		var clients sync.WaitGroup
		write := func(n int) {
			for range n {
				written++
				id := fmt.Sprint("s", written)
				clients.Go(func() {
					if err := l.put(t.Context(), service(id, id)); err != nil {
						t.Error(err)
					}
				})
				synctest.Wait()
			}
		}
		commit := func(sizes ...int) {
			t.Helper()
			for _, want := range sizes {
				before := l.View().Services.Len()
				l.gate <- struct{}{}
				synctest.Wait()
				if got := l.View().Services.Len() - before; got != want {
					t.Errorf("entry %d has %d transactions, want %d", l.entries, got, want)
				}
			}
		}
		for range 2 {
			write(entriesAtOnce + 3)
			commit(1, 1)
			write(4)
			commit(3, 4)
		}
		clients.Wait()
	})
}

// TestBatchGivenUp checks that a batch whose callers have all stopped waiting does not block later transactions.
func TestBatchGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSlowLog()
		ctx, cancel := context.WithCancel(t.Context())
		for i := range entriesAtOnce + 3 {
			id := fmt.Sprint("s", i)
			go func() { _ = l.put(ctx, service(id, id)) }()
			synctest.Wait()
		}
		l.gate <- struct{}{}
		synctest.Wait()
		cancel()
		synctest.Wait()
		go func() { l.gate <- struct{}{} }()
		if err := l.put(t.Context(), service("later", "later")); err != nil {
			t.Error(err)
		}
	})
}

func TestObserveUpdatesOfABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type key struct{}
		const updates = 5
		l := newSlowLog()
		var observed sync.Map
		l.ObserveUpdates(func(ctx context.Context) { observed.Store(ctx.Value(key{}), true) })
		var running sync.WaitGroup
		for i := range updates {
			running.Go(func() {
				role := &api.Role{Meta: api.Meta{ID: fmt.Sprint("id", i)}, Name: fmt.Sprint("role", i)}
				if err := l.put(context.WithValue(t.Context(), key{}, i), role); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		close(l.gate)
		running.Wait()
		if l.entries == updates {
			t.Fatal("no transactions were batched")
		}
		for i := range updates {
			if _, ok := observed.Load(i); !ok {
				t.Errorf("update %d was not observed", i)
			}
		}
	})
}
