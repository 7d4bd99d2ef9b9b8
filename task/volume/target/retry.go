package target

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	// minAttempts applies even if the attempts take so long that the time for retries is used up.
	minAttempts = 4
	maxBackoff  = 30 * time.Second
)

// transient marks an error after which another attempt may succeed.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

// retryPolicy says how long a call is repeated after transient errors.
type retryPolicy struct {
	firstBackoff time.Duration // doubles up to maxBackoff
	// total is how long a call is repeated after its first failure.
	total time.Duration
	// unreachable replaces total until the server has answered once, because the likely cause is a
	// mistyped host or port, and a user is waiting.
	unreachable time.Duration
}

// defaultRetries outlasts a restart of the server and a period of throttling. It ends before other
// nodes consider the lock of the backup stale, which they do after ten minutes.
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

// next returns the delay before another attempt, or the error with which the call ends.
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
		return 0, fmt.Errorf("%w; it asks to wait %s: try again later", f.last, requested.Round(time.Second))
	}
	backoff := min(p.firstBackoff<<min(f.count-1, 16), maxBackoff)
	// The random part keeps parallel uploads and other nodes from returning at the same moment.
	delay := max(backoff/2, requested) + rand.N(backoff/2+1)
	if f.count >= minAttempts && f.elapsed+delay > total {
		return 0, fmt.Errorf("%w (%d attempts in %s)", f.last, f.count, f.elapsed.Round(time.Second))
	}
	return delay, nil
}
