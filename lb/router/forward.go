package router

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"
)

// errRouteTimeout is the cancellation cause of a request that exceeds the timeout of its route.
var errRouteTimeout = errors.New("no task started to respond in time")

// smallBody is the largest request body that is read into memory before forwarding, so that the request can
// be retried.
const smallBody = 16 << 10

// forward sends the request to a task. It retries with another task if the first task certainly did not
// process the request.
func (s *handler) forward(x *exchange) {
	if n := x.r.ContentLength; n > 0 && n <= smallBody && x.upgrade == "" && len(x.r.Header["Expect"]) == 0 {
		x.small = make([]byte, n)
		if _, err := io.ReadFull(x.r.Body, x.small); err != nil {
			if tooLarge(err) {
				x.refuse(http.StatusRequestEntityTooLarge, "The request is too large.")
				return
			}
			panic(http.ErrAbortHandler) // The client disconnected.
		}
	}
	var (
		tried  []*backend
		last   error
		sticky string
		// second is the task of another version that gets the request next. wasMissing limits that to once.
		second     *backend
		wasMissing bool
	)
	if c := x.target.Sticky; c != nil {
		if have, err := x.r.Cookie(c.Name); err == nil {
			sticky = have.Value
		}
	}
	if d := x.target.Timeout; d > 0 {
		ctx, cancel := context.WithCancelCause(x.r.Context())
		defer cancel(nil)
		late := time.AfterFunc(d, func() { cancel(errRouteTimeout) })
		x.hooks = append(x.hooks, func(int, http.Header) { late.Stop() })
		x.r = x.r.WithContext(ctx)
	}
	defer s.release(x)
	for {
		now := x.target.pool.now.Load()
		if now.ended {
			x.target = s.currentTarget(x.target)
			if x.target.pool.now.Load().ended {
				x.fail(http.StatusServiceUnavailable, "service "+x.target.service+" was removed, or has other routes now.")
				return
			}
			continue
		}
		if now.answersForMaintenance(x) {
			return
		}
		b, cookie, isSecond := second, sticky, second != nil
		if isSecond {
			second, cookie = nil, b.cookie // A sticky session stays with its task.
		} else {
			b = now.pick(x, sticky, tried)
		}
		if b == nil {
			switch err := s.hold(x, now); {
			case err == nil:
				tried, last = nil, nil
				continue
			case errors.Is(err, errPassedOn):
			case errors.Is(err, errNotHeld):
				x.fail(unavailable(x.target, now, last))
			case errors.Is(err, errTooManyHeld):
				x.fail(http.StatusServiceUnavailable, "service "+x.target.service+" has no ready task, and too many requests are waiting for one.")
			case errors.Is(err, errRouteTimeout):
				x.fail(tooLate(x.target))
			default:
				panic(http.ErrAbortHandler) // The client disconnected.
			}
			return
		}
		s.release(x)
		if !b.enter() {
			continue // The task was just removed, so read the updated pool.
		}
		x.backend, x.members, x.otherVersion = b, now, nil
		if !wasMissing && (now.isMixed || now.formerTask() != nil) && x.isForAsset() {
			x.otherVersion = now.otherVersion(b)
		}
		x.toCanary = now.canary != nil && slices.Contains(now.fresh.all, b)
		err := func() error {
			b.open.Add(1)
			defer b.done() // Deferred, because a client disconnect causes a panic.
			return s.send(x, b, cookie)
		}()
		if err == nil {
			return
		}
		if errors.Is(err, errOtherVersion) {
			x.backend, second, wasMissing = nil, x.otherVersion, true
			continue
		}
		// If the other version fails, the first version's answer is the right one.
		if mayRetry := isSecond || errors.As(err, new(unsentError)); !mayRetry || x.r.Context().Err() != nil {
			x.answerFailure(err)
			return
		}
		x.backend = nil
		x.target.count.retries.Add(1)
		if !b.gone.Load() {
			b.refusing.CompareAndSwap(nil, new(time.Now()))
			tried, last = append(tried, b), err
		}
	}
}

// pick returns the task for a request, or nil if the request must wait.
func (m *members) pick(x *exchange, sticky string, tried []*backend) *backend {
	if b := m.sticky(sticky, tried); b != nil {
		return b
	}
	if b := m.version(x.r).choose(tried); b != nil {
		return b
	}
	if b := m.choose(tried); b != nil {
		return b // A task of the other version (stable or canary) is better than a failure.
	}
	if b := m.formerTask(); b != nil && x.isForOpenPage() && !slices.Contains(tried, b) {
		return b
	}
	return nil
}

// answerFailure answers a request that has failed, and that cannot be sent to another task.
func (x *exchange) answerFailure(err error) {
	switch {
	case errors.Is(context.Cause(x.r.Context()), errRouteTimeout):
		x.fail(tooLate(x.target))
	case x.r.Context().Err() != nil:
		panic(http.ErrAbortHandler) // The client disconnected.
	case tooLarge(err):
		x.refuse(http.StatusRequestEntityTooLarge, "The request is too large.")
	case errors.As(err, new(malformedError)):
		x.refuse(http.StatusBadRequest, "The request cannot be forwarded: "+err.Error()+".")
	case errors.As(err, new(bodyError)):
		x.refuse(http.StatusBadRequest, "The body of the request is malformed.")
	default:
		x.fail(http.StatusBadGateway, "a task of service "+x.target.service+" closed the connection before its response was complete.")
	}
}

// currentTarget returns the version of a route and its tasks (a target) that is in the current routing table.
// If the route no longer exists, it returns the given target.
func (s *handler) currentTarget(t *target) *target {
	if now := s.tables.now.Load().byKey[t.key]; now != nil {
		return now
	}
	return t
}

// tooLate returns the error response for a request that exceeded the timeout of its route.
func tooLate(t *target) (status int, text string) {
	return http.StatusGatewayTimeout, "no task of service " + t.service + " started to respond within " + t.Timeout.String() + "."
}

// unavailable returns the error response that explains why no task can handle a request.
func unavailable(t *target, m *members, last error) (status int, text string) {
	switch {
	case last != nil:
		return http.StatusBadGateway, "no task of service " + t.service + " accepts connections. Does the port of the route match the one that the tasks listen on?"
	case m.portless:
		return http.StatusServiceUnavailable, "the port of service " + t.service + " is unknown. Its image does not expose " +
			"exactly one port: set the port in the service's labels."
	case len(m.all) > 0:
		return http.StatusServiceUnavailable, "no task of service " + t.service + " passes its health check."
	}
	return http.StatusServiceUnavailable, "service " + t.service + " has no running task. \"shoal service ps " + t.service + "\" says why."
}
