package engine

import (
	"context"
	"time"
)

// The functions in this file are called with the engine's lock, and release it while they wait. The caller must check
// afterwards whether its container still exists and is in the same state.

// unlock releases the engine's lock, and then reports the events that were emitted while it was held.
func (e *Engine) unlock() {
	pending := e.pending
	e.pending = nil
	e.mu.Unlock()
	for _, event := range pending {
		e.cfg.Observe(event)
	}
}

// unlocked calls f without the engine's lock.
func (e *Engine) unlocked(f func()) {
	e.unlock()
	defer e.mu.Lock()
	f()
}

// awaitResponsive waits until the engine does not hang. It fails if ctx is canceled.
func (e *Engine) awaitResponsive(ctx context.Context) error {
	for e.unhung != nil && ctx.Err() == nil {
		e.receive(ctx, e.unhung)
	}
	return ctx.Err()
}

func (e *Engine) receive(ctx context.Context, signal <-chan struct{}) {
	e.unlocked(func() {
		select {
		case <-signal:
		case <-ctx.Done():
		}
	})
}

// await waits until done returns true. It calls done after each change of the container.
func (e *Engine) await(ctx context.Context, c *instance, done func() bool) error {
	for {
		if err := e.awaitResponsive(ctx); err != nil {
			return err
		}
		if done() {
			return nil
		}
		e.receive(ctx, c.changed)
	}
}

// awaitStart waits while a container is being started, because Docker locks the container for that time.
func (e *Engine) awaitStart(ctx context.Context, c *instance) error {
	return e.await(ctx, c, func() bool { return !c.starting })
}

// work takes the time of an operation, which is given as a multiple of Config.Latency.
func (e *Engine) work(ctx context.Context, cost float64) error {
	timeout, cancel := context.WithTimeout(ctx, e.vary(time.Duration(cost*float64(e.cfg.Latency))))
	defer cancel()
	e.unlocked(func() { <-timeout.Done() })
	return e.awaitResponsive(ctx)
}

// vary returns a random duration between 50% and 150% of d.
func (e *Engine) vary(d time.Duration) time.Duration {
	return time.Duration((0.5 + e.random.Float64()) * float64(d))
}
