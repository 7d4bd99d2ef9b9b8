// Package reconcile has the building blocks of the loops that keep something in its desired state: a backoff, a
// retrying loop, a goroutine for each key, and named jobs that restart after an error.
package reconcile

import (
	"context"
	"iter"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Delay computes an exponential backoff: the initial delay (first), doubled the given number of times, but at
// most limit. It is for callers that count their failures themselves. A negative number of doublings counts
// as zero, and a large number does not cause an overflow.
func Delay(first, limit time.Duration, doublings int) time.Duration {
	doublings = max(doublings, 0)
	if first > limit>>doublings {
		return limit
	}
	return first << doublings
}

// Backoff is a delay that starts at Min and doubles after each use, up to Max. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration
	// Jitter, if set, randomizes the time that Wait sleeps. It does not affect how the delay grows.
	Jitter func(time.Duration) time.Duration

	delay time.Duration // zero before the first use
}

// Peek returns the current delay, without jitter.
func (b *Backoff) Peek() time.Duration {
	if b.delay == 0 {
		return min(b.Min, b.Max)
	}
	return b.delay
}

// Next returns the current delay, without jitter, and doubles the delay for the next call.
func (b *Backoff) Next() time.Duration {
	delay := b.Peek()
	b.delay = Delay(delay, b.Max, 1)
	return delay
}

// Reset sets the delay back to Min.
func (b *Backoff) Reset() { b.delay = 0 }

// Limit lowers the current delay to at most limit. The delay grows again from there.
func (b *Backoff) Limit(limit time.Duration) { b.delay = min(b.Peek(), limit) }

// Wait sleeps for the next delay. It returns false if ctx is canceled first.
func (b *Backoff) Wait(ctx context.Context) bool {
	delay := b.Next()
	if b.Jitter != nil {
		delay = b.Jitter(delay)
	}
	return notify.Sleep(ctx, delay)
}

// Attempts is a retrying loop. It yields immediately, even if ctx is canceled, and then after each Wait, until ctx is
// canceled. The body leaves the loop when it has succeeded, and may call Reset or Limit to change the next delay.
func (b *Backoff) Attempts(ctx context.Context) iter.Seq[int] {
	return func(yield func(attempt int) bool) {
		for attempt := 1; ; attempt++ {
			if !yield(attempt) || !b.Wait(ctx) {
				return
			}
		}
	}
}
