package deployments

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// maxPause is how long a deployment that is being prepared may send no request before it no longer delays others.
const maxPause = 3 * time.Second

// Preparations tracks the deployments that clients are building, uploading or planning. The leader knows them only by their
// requests, so a client that dies leaves nothing behind. The zero value is ready to use, and safe for concurrent use.
type Preparations struct {
	mu  sync.Mutex
	all map[preparationKey]*preparation
}

type preparationKey struct {
	stack  string
	number uint64
}

type preparation struct {
	// requests has the open requests, and lastEnded is when another request has ended last.
	requests  map[context.Context]context.CancelCauseFunc
	lastEnded time.Time
}

func (p *preparation) wasActiveSince(t time.Time) bool {
	return len(p.requests) > 0 || p.lastEnded.After(t)
}

// Track records a request of a deployment until done is called. Interrupt ends the returned context.
func (ps *Preparations) Track(ctx context.Context, stack string, number uint64) (_ context.Context, done func()) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.all == nil {
		ps.all = map[preparationKey]*preparation{}
	}
	maps.DeleteFunc(ps.all, func(_ preparationKey, p *preparation) bool { return !p.wasActiveSince(time.Now().Add(-maxPause)) })
	key := preparationKey{stack, number}
	if ps.all[key] == nil {
		ps.all[key] = &preparation{requests: map[context.Context]context.CancelCauseFunc{}}
	}
	p := ps.all[key]
	ctx, cancel := context.WithCancelCause(ctx)
	p.requests[ctx] = cancel
	return ctx, func() {
		ps.mu.Lock()
		defer ps.mu.Unlock()
		delete(p.requests, ctx)
		p.lastEnded = time.Now()
	}
}

// HasBetween reports whether a deployment with a number above after and below before is being prepared.
func (ps *Preparations) HasBetween(stack string, after, before uint64) bool {
	return ps.wasActive(stack, after, before, time.Now().Add(-maxPause))
}

func (ps *Preparations) wasActive(stack string, after, before uint64, since time.Time) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for key, p := range ps.all {
		if key.stack == stack && key.number > after && key.number < before && p.wasActiveSince(since) {
			return true
		}
	}
	return false
}

// AwaitActivity returns when a client that prepares a deployment of a stack has an open or a new request, or when all
// such clients are forgotten. HasBetween then no longer counts a command that had already exited before the call.
func (ps *Preparations) AwaitActivity(ctx context.Context, stack string, after uint64) {
	began := time.Now()
	for range notify.NowAndEvery(ctx, maxPause/50) {
		if ps.wasActive(stack, after, math.MaxUint64, began) || !ps.HasBetween(stack, after, math.MaxUint64) {
			return
		}
	}
}

// Interrupt ends the open requests of a stack's deployments up to a number.
func (ps *Preparations) Interrupt(stack string, upTo uint64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for key, p := range ps.all {
		if key.stack == stack && key.number <= upTo {
			for _, cancel := range p.requests {
				cancel(canceledEarly(stack))
			}
		}
	}
}
