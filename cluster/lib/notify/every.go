package notify

import (
	"context"
	"iter"
	"time"
)

// Every returns an iterator that yields once per interval until ctx is canceled.
func Every(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case now := <-tick.C:
				if !yield(now) {
					return
				}
			}
		}
	}
}

// NowAndEvery is like Every, but also yields once immediately, even if ctx is already canceled.
func NowAndEvery(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		if !yield(time.Now()) {
			return
		}
		Every(ctx, interval)(yield)
	}
}

// Until calls done immediately and then once per interval, until done returns true or ctx is canceled.
func Until(ctx context.Context, interval time.Duration, done func() bool) {
	for range NowAndEvery(ctx, interval) {
		if done() {
			return
		}
	}
}

// Sleep waits for the given duration. It returns false if ctx is canceled first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return ctx.Err() == nil // If both cases are ready, as with a duration of 0, select chooses at random.
	}
}
