package router

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/lb"
)

// When no task can take a request, the request is held (waits) as long as a task can be expected: the service
// is scaled to zero, a task is starting, or the managers have not yet reacted to the loss of the last task.

const (
	// wakeTime is how long a request waits for the first task of a service that is scaled to zero.
	wakeTime = 2 * time.Minute
	// holdTime is how long a request waits for a task if the service is not scaled to zero.
	holdTime = time.Minute
	// noticeTime is how long the managers may take to report the end of a task that refuses connections.
	noticeTime = 5 * time.Second
	// silenceTime is how long a task's node may be unresponsive while requests wait for it. This covers short
	// network outages, and the 15 seconds after which a flapping node is marked DOWN.
	silenceTime = 20 * time.Second

	// askEvery is how often the wake-up request for a service is repeated, in case the leader has changed.
	askEvery = time.Second
	// retryEvery is how often a waiting request retries tasks that refused it or were unhealthy.
	retryEvery = 200 * time.Millisecond

	// maxHeld limits the number of waiting requests in a router process, which also limits its memory use.
	maxHeld = 8192
	// heldShare divides the limit of waiting requests: one service may use at most 1/heldShare of it.
	heldShare = 4
)

// errPassedOn means that the replacement of this router process has handled a request.
var errPassedOn = errors.New("the new router process has handled the request")

// errNotHeld means that a request should stop waiting, because no task is expected.
var errNotHeld = errors.New("no task is expected to become available")

// errTooManyHeld means that a request cannot wait for a task, because too many requests are already waiting.
var errTooManyHeld = errors.New("too many requests are waiting for a task")

// heldRequests counts the requests that are waiting for a task.
type heldRequests struct {
	limit int // The limit for all services together.

	mu        sync.Mutex
	total     int
	byService map[string]int
}

// newHeldRequests sets the limit so that half of the client connections remain available for services that
// have running tasks.
func newHeldRequests(connections int) *heldRequests {
	return &heldRequests{limit: min(maxHeld, connections/2), byService: map[string]int{}}
}

// add counts a request, unless that would exceed a limit.
func (h *heldRequests) add(service string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.total >= h.limit || h.byService[service] >= h.limit/heldShare {
		return false
	}
	h.total++
	h.byService[service]++
	return true
}

func (h *heldRequests) remove(service string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total--
	h.byService[service]--
	if h.byService[service] == 0 {
		delete(h.byService, service)
	}
}

// byHoldTime lists the recovery states of a service without a serving task. They are ordered by how long the
// reverse proxy holds requests in each state, shortest first.
var byHoldTime = []api.Recovery{api.RecoveryNone, api.RecoveryPossible, api.RecoveryNodeSilent, api.RecoveryStarting}

// recoveryDeadline returns the time until which the reverse proxy expects a service to get a serving task,
// given the new recovery state that the managers reported. It returns the zero time if no task is expected.
func recoveryDeadline(was *members, is api.Recovery, now time.Time) time.Time {
	expectedTask := len(was.all) > 0 || was.recovery == api.RecoveryStarting || was.recovery != is && now.Before(was.expectedUntil)
	switch {
	case is == api.RecoveryStarting && was.recovery != is:
		return now.Add(lb.StartTime)
	case is == api.RecoveryNodeSilent && expectedTask:
		return now.Add(silenceTime)
	case is == api.RecoveryPossible && expectedTask:
		return now.Add(lb.DecideTime)
	case is == was.recovery:
		return was.expectedUntil
	}
	return time.Time{}
}

// mayRecover reports whether a task that cannot take requests now may soon recover or be replaced.
func (b *backend) mayRecover(now time.Time) bool {
	if b.unhealthy.Load() {
		return b.warming.Load()
	}
	since := b.refusing.Load()
	return since != nil && now.Sub(*since) < noticeTime
}

// holdLimit returns how long in total a request may wait if no task can take it now, or 0 if the request must
// not wait.
func (m *members) holdLimit(wakes bool, now time.Time) time.Duration {
	switch {
	case wakes:
		return wakeTime
	case now.Before(m.expectedUntil):
		return holdTime
	case slices.ContainsFunc(m.all, func(b *backend) bool { return b.mayRecover(now) }):
		return holdTime
	}
	return 0
}

// hold waits until it is worth trying the tasks of a pool again, and then returns nil. If this router process
// is replaced in the meantime, the new process handles the request.
func (s *handler) hold(x *exchange, m *members) error {
	began := time.Now()
	if x.heldSince.IsZero() {
		x.heldSince = began
	}
	wakes := len(m.all) == 0 && m.sleeper != nil && m.sleeper.By(x.client.addr)
	left := m.holdLimit(wakes, began) - began.Sub(x.heldSince)
	if left <= 0 {
		return errNotHeld
	}
	if x.heldFor == "" {
		if !s.held.add(x.target.Service) {
			return errTooManyHeld
		}
		x.heldFor = x.target.Service
	}
	switch {
	case wakes:
		s.ask(m.sleeper.Service)
		left = min(left, askEvery)
	case len(m.all) > 0:
		left = min(left, retryEvery)
	default:
		left = min(left, m.expectedUntil.Sub(began))
	}
	again := time.NewTimer(left)
	defer again.Stop()
	select {
	case <-m.changed:
	case <-again.C:
	case <-s.succeeded:
		return s.passOnHeld(x)
	case <-x.r.Context().Done():
		return context.Cause(x.r.Context())
	}
	x.held = time.Since(x.heldSince)
	return nil
}

// release removes a request from the count of requests that are waiting for a task.
func (s *handler) release(x *exchange) {
	if x.heldFor != "" {
		s.held.remove(x.heldFor)
		x.heldFor = ""
	}
}

// passOnHeld forwards a waiting request to the replacement of this router process.
func (s *handler) passOnHeld(x *exchange) error {
	if x.original == nil {
		// The request cannot be forwarded: middlewares have modified it, or it is addressed to an
		// authentication server.
		return errNotHeld
	}
	x.passed = true
	x.original.Body = x.r.Body // A middleware may have read the body into memory.
	if x.small != nil {
		x.original.Body = io.NopCloser(bytes.NewReader(x.small))
	}
	(*s.passOn.Load())(x.ResponseWriter, x.original)
	return errPassedOn
}

// serviceWaker asks the daemon to start services that are scaled to zero. It sends one wake-up at a time, no matter
// how many requests are waiting for a service.
type serviceWaker struct{ services *notify.Set }

func newServiceWaker(ctx context.Context, ask func(ctx context.Context, service string) error) serviceWaker {
	a := serviceWaker{notify.NewSet()}
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-a.services.Ready:
			}
			for _, service := range a.services.Take() {
				_ = ask(ctx, service) // Requests that are still waiting repeat the wake-up.
			}
		}
	}()
	return a
}

func (a serviceWaker) requestWake(service string) { a.services.Add(service) }

func isTLS(c net.Conn) bool {
	_, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	return ok
}
