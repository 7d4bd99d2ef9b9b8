package docker

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// If an image cannot be pulled, every task that needs the image fails and is replaced. To avoid one registry
// request per task, a node backs off before it pulls the image again, for longer after each failure. A pull
// for a different service revision or with different credentials is tried immediately.

const (
	// pullBackoffMin and pullBackoffMax are the minimum and maximum delay before a failed image pull is retried.
	pullBackoffMin = time.Second
	pullBackoffMax = 5 * time.Minute
	// failuresRemembered limits how many failed image pulls are kept in memory. Dropping an entry costs only
	// one extra pull attempt.
	failuresRemembered = 1000
)

// failures tracks the images that could not be pulled, in order to back off from pulling them again.
type failures struct {
	now func() time.Time

	mu sync.Mutex
	of map[string]*failure
}

type failure struct {
	err   error
	count int
	until time.Time
	// tried holds the pull attempts that have failed for this image. Each key is made from a service revision
	// and a hash of the registry credentials; see attemptOf.
	tried map[string]bool
}

func newFailures() *failures { return &failures{now: time.Now, of: map[string]*failure{}} }

// attemptOf returns a key for a pull attempt, made from the service revision and a hash of the credentials.
// Attempts with different keys may have different results.
func attemptOf(key, auth string) string {
	h := fnv.New64a()
	_, _ = h.Write([]byte(auth)) // writing to a hash never fails
	return fmt.Sprintf("%s %x", key, h.Sum64())
}

// check returns the error of the last failed pull of an image while the backoff delay has not passed, and nil
// otherwise.
func (f *failures) check(image, attempt string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	last := f.of[image]
	if last == nil || !last.tried[attempt] {
		return nil
	}
	if !f.now().Before(last.until) {
		return nil
	}
	return last.err // The task fails with this error, so there is no point in adding the time of the next attempt.
}

// note records the result of an image pull and updates the backoff delay.
func (f *failures) note(image, attempt string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		delete(f.of, image)
		return
	}
	last := f.of[image]
	if last == nil {
		if len(f.of) >= failuresRemembered {
			clear(f.of)
		}
		last = &failure{}
		f.of[image] = last
	}
	if !last.tried[attempt] {
		last.count, last.tried = 0, map[string]bool{attempt: true}
	}
	last.err = err
	wait := reconcile.Delay(pullBackoffMin, pullBackoffMax, last.count)
	last.count++
	// Add jitter so that nodes whose pulls failed at the same time do not retry at the same time.
	last.until = f.now().Add(wait + time.Duration(rand.Int64N(int64(wait/4))))
}
