package target

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// minAttempts is the minimum number of attempts, even if the attempts are so slow that the total retry
	// time is used up.
	minAttempts = 4
	maxBackoff  = 30 * time.Second
)

// transient marks an error after which another attempt may succeed.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

// retryPolicy defines how long a call is retried after transient errors.
type retryPolicy struct {
	firstBackoff time.Duration // doubles up to maxBackoff
	// total is how long a call is retried after its first failure.
	total time.Duration
	// unreachable is how long a call is retried if the server has never answered. It is used instead of
	// total, because the likely cause is a mistyped host or port, and a user is waiting.
	unreachable time.Duration
}

// defaultRetries returns a policy that retries long enough to cover a server restart or a period of
// throttling. It gives up before other nodes consider the backup's lock stale, which they do after ten
// minutes.
func defaultRetries() retryPolicy {
	return retryPolicy{firstBackoff: 500 * time.Millisecond, total: 5 * time.Minute, unreachable: 10 * time.Second}
}

// failures describes the failed attempts of one call.
type failures struct {
	count   int
	last    error
	elapsed time.Duration // since the first failure
	opening bool          // the call is the first one to the target
}

// next returns the delay before the next attempt, or the final error if the call should not be retried.
func (p retryPolicy) next(f failures) (time.Duration, error) {
	if !errors.As(f.last, new(transient)) {
		return 0, f.last
	}
	total := p.total
	var requested time.Duration
	if answer, ok := errors.AsType[*s3Error](f.last); ok {
		requested = answer.retryAfter
	} else if f.opening {
		total = p.unreachable
	}
	if requested > 0 && f.elapsed+requested > total {
		return 0, fmt.Errorf("%w; the server asks to wait %s: try again later", f.last, requested.Round(time.Second))
	}
	backoff := reconcile.Delay(p.firstBackoff, maxBackoff, f.count-1)
	// The jitter keeps parallel uploads and other nodes from retrying at the same moment.
	delay := max(backoff/2, requested) + rand.N(backoff/2+1)
	if f.count >= minAttempts && f.elapsed+delay > total {
		return 0, fmt.Errorf("%w (%d attempts in %s)", f.last, f.count, f.elapsed.Round(time.Second))
	}
	return delay, nil
}
