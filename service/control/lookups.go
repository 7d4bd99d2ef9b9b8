package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/time/rate"
)

// These constants limit the requests that make the leader connect to a git repository that the caller chooses.
const (
	maxLookups = 8 // maximum number of concurrent lookups
	// These limits apply to each caller who is not an administrator, so that no such caller can use up all
	// concurrent lookups or scan the leader's network.
	maxOwnLookups = 2
	lookupBurst   = 20
	lookupEvery   = 6 * time.Second
)

type lookups struct {
	mu      sync.Mutex
	places  chan struct{}
	callers map[[3]string]*ownLookups
}

type ownLookups struct {
	places chan struct{}
	rate   *rate.Limiter
}

// BeginLookup waits until the caller may start a request to a git repository. The caller must call end when
// the request has finished.
func (c *Control) BeginLookup(ctx context.Context) (end func(), err error) {
	needed, err := c.lookupSemaphores()
	if err != nil {
		return nil, err
	}
	var taken []chan struct{}
	end = func() {
		for _, places := range taken {
			<-places
		}
	}
	for _, places := range needed {
		select {
		case places <- struct{}{}:
			taken = append(taken, places)
		case <-ctx.Done():
			end()
			return nil, errdefs.ErrFailedPrecondition.WithMessage("the leader is busy with requests to other git repositories: try again in a minute")
		}
	}
	return end, nil
}

// lookupSemaphores counts a git lookup against the caller's rate limit, and returns the semaphores that the
// lookup must acquire. The caller's own semaphore comes first.
func (c *Control) lookupSemaphores() ([]chan struct{}, error) {
	l, now := &c.lookups, c.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.places == nil {
		l.places, l.callers = make(chan struct{}, maxLookups), map[[3]string]*ownLookups{}
	}
	if c.rights.Everything() {
		return []chan struct{}{l.places}, nil
	}
	maps.DeleteFunc(l.callers, func(_ [3]string, own *ownLookups) bool {
		return len(own.places) == 0 && own.rate.TokensAt(now) >= lookupBurst
	})
	who := [3]string{string(c.caller.Means), c.caller.Issuer, cmp.Or(c.caller.ID, c.caller.Name)}
	own := l.callers[who]
	if own == nil {
		own = &ownLookups{make(chan struct{}, maxOwnLookups), rate.NewLimiter(rate.Every(lookupEvery), lookupBurst)}
		l.callers[who] = own
	}
	if !own.rate.AllowN(now, 1) {
		return nil, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("%s has used --git too often: try again in %s", c.CallerName(), lookupEvery))
	}
	return []chan struct{}{own.places, l.places}, nil
}
