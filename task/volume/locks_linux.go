package volume

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/containerd/errdefs"
)

// contextMutex is a mutex whose callers stop waiting when their context is canceled.
type contextMutex chan struct{}

func newContextMutex() contextMutex { return make(contextMutex, 1) }

func (t contextMutex) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t contextMutex) release() { <-t }

// locks ensures that only one job or transfer at a time writes to this node's data for a volume.
type locks struct {
	mu   sync.Mutex
	held map[string]*holder
	// latest is the newest transfer that has asked for each volume.
	latest map[string]transferOrder
}

// transferOrder numbers the transfers of one daemon process. It is zero if the sender does not number its transfers.
type transferOrder struct {
	Sender string
	Number uint64
}

// transferSequence gives each transfer of this process its transferOrder.
type transferSequence struct {
	sender string
	last   atomic.Uint64
}

func (s *transferSequence) next() transferOrder {
	return transferOrder{Sender: s.sender, Number: s.last.Add(1)}
}

var errOutdatedTransfer = errdefs.ErrUnavailable.WithMessage("a later transfer of the volume has begun")

type holder struct {
	// cancels the lock holder's work; nil unless the holder gives up the lock when another caller wants it
	yield    context.CancelFunc
	released chan struct{}
}

// take locks a volume. If yields is set, the returned context is canceled as soon as another caller wants the
// lock. This prevents a transfer from a failed node from delaying the failover.
func (l *locks) take(ctx context.Context, name string, yields bool) (context.Context, func(), error) {
	return l.takeIf(ctx, name, yields, func() error { return nil })
}

// takeForTransfer is like take with yields, but refuses a transfer whose sender has begun a later one. The request of a
// canceled transfer can arrive late, and must not interrupt the next transfer.
func (l *locks) takeForTransfer(ctx context.Context, name string, order transferOrder) (context.Context, func(), error) {
	return l.takeIf(ctx, name, true, func() error {
		if latest := l.latest[name]; latest.Sender == order.Sender && latest.Number > order.Number {
			return errOutdatedTransfer
		}
		if l.latest == nil {
			l.latest = map[string]transferOrder{}
		}
		l.latest[name] = order
		return nil
	})
}

// takeIf calls admit, with l.mu held, each time before it interrupts the holder or takes the lock.
func (l *locks) takeIf(ctx context.Context, name string, yields bool, admit func() error) (context.Context, func(), error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
		l.mu.Lock()
		if err := admit(); err != nil {
			l.mu.Unlock()
			return nil, nil, err
		}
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

// takeAll locks several volumes, whose names must be sorted.
func (l *locks) takeAll(ctx context.Context, names []string) (func(), error) {
	var taken []func()
	unlockAll := func() {
		for _, unlock := range taken {
			unlock()
		}
	}
	for _, name := range names {
		_, unlock, err := l.take(ctx, name, false)
		if err != nil {
			unlockAll()
			return nil, err
		}
		taken = append(taken, unlock)
	}
	return unlockAll, nil
}

// namedBarriers is a set of synchronization barriers, identified by name.
type namedBarriers struct {
	mu   sync.Mutex
	open map[string]*barrierState
}

type barrierState struct {
	waiting int
	total   int64
	all     chan struct{}
}

// wait blocks until the number of callers that wait on the named barrier reaches size. It returns the sum of
// the amounts that those callers passed.
func (m *namedBarriers) wait(ctx context.Context, name string, size int, amount int64) (int64, error) {
	m.mu.Lock()
	if m.open == nil {
		m.open = map[string]*barrierState{}
	}
	at := m.open[name]
	if at == nil {
		at = &barrierState{all: make(chan struct{})}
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
		// the last caller has already reached the barrier and relies on this caller to continue, so ignore
		// the cancellation
		return at.total, nil
	}
	if at.waiting--; at.waiting == 0 {
		delete(m.open, name)
	}
	return 0, ctx.Err()
}
