package volume

import (
	"context"
	"sync"
)

// turn is a lock that can be waited for until a context ends.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

func (t turn) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t turn) release() { <-t }

// locks let one job or transfer at a time write what this node has of a volume.
type locks struct {
	mu   sync.Mutex
	held map[string]*holder
}

type holder struct {
	yield    context.CancelFunc // nil unless it gives way
	released chan struct{}
}

// take locks a volume. If yields is set, the context that it returns ends as soon as another wants the
// lock: a transfer from a node that was lost must not hold up the failover.
func (l *locks) take(ctx context.Context, name string, yields bool) (context.Context, func(), error) {
	for {
		l.mu.Lock()
		other := l.held[name]
		if other == nil {
			break
		}
		l.mu.Unlock()
		if other.yield != nil {
			other.yield()
		}
		select {
		case <-other.released:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	defer l.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	h := &holder{released: make(chan struct{})}
	if yields {
		h.yield = cancel
	}
	if l.held == nil {
		l.held = map[string]*holder{}
	}
	l.held[name] = h
	return ctx, func() {
		cancel()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.held, name)
		close(h.released)
	}, nil
}

// meetings are barriers by name.
type meetings struct {
	mu   sync.Mutex
	open map[string]*meeting
}

type meeting struct {
	waiting int
	total   int64
	all     chan struct{}
}

// wait returns when size callers wait under the same name, with the sum of their amounts.
func (m *meetings) wait(ctx context.Context, name string, size int, amount int64) (int64, error) {
	m.mu.Lock()
	if m.open == nil {
		m.open = map[string]*meeting{}
	}
	at := m.open[name]
	if at == nil {
		at = &meeting{all: make(chan struct{})}
		m.open[name] = at
	}
	at.total += amount
	if at.waiting++; at.waiting >= size {
		delete(m.open, name)
		close(at.all)
	}
	m.mu.Unlock()
	select {
	case <-at.all:
		return at.total, nil
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open[name] != at {
		return at.total, nil // the last one has come, and counts on this one
	}
	if at.waiting--; at.waiting == 0 {
		delete(m.open, name)
	}
	return 0, ctx.Err()
}
