package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// leadership holds the last leadership state that raft reported for this node. Every change is signaled, so
// that leadership which is lost and quickly regained counts as a new period of leadership. The work of the
// previous period must stop first.
type leadership struct {
	mu      sync.Mutex
	leading bool
	changed signal
}

func (l *leadership) set(leading bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leading = leading
	l.changed.fire()
}

// get returns whether this node is the leader, and a channel that is closed when raft next reports the
// leadership state, even if the state is unchanged.
func (l *leadership) get() (leading bool, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leading, l.changed.next()
}

// signal wakes all waiters when it fires.
type signal struct {
	mu sync.Mutex
	ch chan struct{}
}

func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// runAsLeader runs fn whenever this node is the raft leader. It implements RunAsLeader, and takes the raft
// barrier (the wait until all earlier log entries are applied) as a parameter.
func (l *leadership) runAsLeader(ctx context.Context, barrier, fn func(context.Context) error, failed func(error)) error {
	backoff := reconcile.Backoff{Min: minLeadPause, Max: maxLeadPause}
	for {
		leading, changed := l.get()
		if !leading {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		err := l.lead(ctx, changed, barrier, fn)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			backoff.Reset()
			continue
		}
		// The most likely cause is that this node is about to lose leadership, because raft rejects proposals
		// before it reports the loss. Whatever the cause, the error must not stop the daemon.
		failed(err)
		select {
		case <-changed:
		case <-time.After(backoff.Next()):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// These are the bounds of the backoff before the leader's work function is restarted after it failed while
// this node was still the leader.
const (
	minLeadPause = 100 * time.Millisecond
	maxLeadPause = 5 * time.Second
)

// lead runs fn for one period of leadership. It returns when the leadership has ended and fn has returned.
func (l *leadership) lead(ctx context.Context, changed <-chan struct{}, barrier func(context.Context) error, fn func(context.Context) error) error {
	term, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-changed:
			cancel()
		case <-term.Done():
		}
	}()
	defer func() {
		cancel()
		<-watched
	}()

	if err := barrier(term); err != nil {
		// The raft barrier, which waits until all earlier log entries are applied, fails only if this node
		// has lost leadership. See Raft.barrierUntil.
		return nil
	}
	err := fn(term)
	if term.Err() != nil {
		return nil // The context of fn was canceled, so its error is irrelevant.
	}
	if err != nil {
		return err
	}
	<-term.Done() // fn has finished. It runs again only when this node becomes the leader again.
	return nil
}
