package httpapi

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// A response can last as long as its client wants, for example a followed log, a command in a task, or a
// connection to a container. It must not continue after the caller has lost permission to see it. Handlers
// therefore get a ResponseWriter that cannot flush or hijack the connection. To get a writer that can, a
// handler calls stream with an access check for the data that it sends. That check is repeated until the
// response has finished.

// reasonTime is how long a handler may keep writing after the caller has lost access, to tell the client why
// the response is ending.
const reasonTime = 5 * time.Second

// routeOnly is an access check that always passes. It is for streamed responses whose data belongs to no
// stack, because a caller who may use the API endpoint may see all of that data.
func routeOnly(*control.Control) error { return nil }

// stream returns the writer for a streamed response, or an error if the access check fails. If the check
// fails later, the request's context is canceled.
func (r *request) stream(w http.ResponseWriter, check control.AccessCheck) (http.ResponseWriter, error) {
	if r.own != nil {
		// In log-only mode, skip the check, because the handler's own lookup has already logged any denial.
		if !r.own.Grant().LogOnly {
			if err := check(r.own); err != nil {
				return nil, err
			}
		}
		r.checks.add(check)
	}
	return streaming(w), nil
}

// forwarded returns the writer for a response that is relayed from the leader, which performs its own access
// checks. The caller must call done when the response has finished.
func (r *request) forwarded(w http.ResponseWriter) (out http.ResponseWriter, done func()) {
	w = streaming(w)
	if r.checks == nil {
		return w, func() {}
	}
	r.checks.forwarded.Store(true)
	return w, func() { r.checks.forwarded.Store(false) }
}

// accessLost is the error that ends a streamed response after its caller has lost permission to read it.
type accessLost struct{ why error }

func (e *accessLost) Error() string {
	return "this stream was closed: " + feature.PlainMessage(e.why.Error())
}
func (e *accessLost) Unwrap() error { return e.why }

// lost returns the reason why the caller may no longer read the response, or nil if the caller still has access.
func (r *request) lost() error {
	if lost := (*accessLost)(nil); errors.As(context.Cause(r.Context()), &lost) {
		return lost
	}
	if r.checks == nil {
		return nil
	}
	if err := r.checks.run(); err != nil {
		return &accessLost{err}
	}
	return nil
}

// checks holds the access checks that must keep passing while a response is sent to a caller whose
// permissions can be revoked.
type checks struct {
	node   Node
	caller access.Caller

	mu   sync.Mutex
	list []control.AccessCheck
	// forwarded is set while the response is relayed from the leader. The leader performs its own access
	// checks, and tells the client why the response ends.
	forwarded atomic.Bool
}

func (c *checks) add(check control.AccessCheck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, check)
}

var errCannotCheck = errdefs.ErrUnavailable.WithMessage("this node is not a manager any more and cannot check tokens: use the address of a manager")

// run performs all access checks with the caller's current permissions.
func (c *checks) run() error {
	state := c.node.Replica()
	if state == nil {
		return errCannotCheck
	}
	now, err := state.As(c.caller)
	if err != nil || now.Grant().LogOnly {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, check := range c.list {
		if err := check(now); err != nil {
			return err
		}
	}
	return nil
}

// failuresToEnd returns how many consecutive failed access checks end the response.
func (c *checks) failuresToEnd() int {
	if c.forwarded.Load() {
		return 2
	}
	return 1
}

// whileAllowed cancels the request's context within a second after the caller loses permission to read the
// response. The cancellation cause is an accessLost error.
func (s *server) whileAllowed(r *request, route *route) context.CancelFunc {
	c := callerOf(r.Context())
	r.checks = &checks{node: s.node, caller: c.Caller, list: []control.AccessCheck{feature.Permits(route.Who)}}
	ctx, cancel := context.WithCancelCause(r.Context())
	r.Request = r.WithContext(ctx)
	checks, path := r.checks, r.URL.Path
	go func() {
		look := time.NewTicker(recheckInterval)
		defer look.Stop()
		for failed := 0; ; {
			select {
			case <-look.C:
			case <-ctx.Done():
				return
			}
			err := checks.run()
			if err == nil {
				failed = 0
				continue
			}
			if failed++; failed >= checks.failuresToEnd() {
				s.log.Info("response aborted: the caller no longer has permission to read it", zap.Stringer("caller", c), zap.String("path", path), zap.Error(err))
				cancel(&accessLost{err})
				return
			}
		}
	}()
	return func() { cancel(nil) }
}

// restrictedWriter is the http.ResponseWriter that handlers get. It deliberately has no Unwrap method, so
// http.ResponseController cannot flush or hijack it.
type restrictedWriter struct {
	w     http.ResponseWriter
	ctx   context.Context // the request's context; nil if the caller's permissions cannot be revoked
	begun bool
	// mask hides the values in a JSON response that the caller may not see. It is nil for a caller without limits.
	mask func(response any) any
}

func (h *restrictedWriter) Header() http.Header    { return h.w.Header() }
func (h *restrictedWriter) WriteHeader(status int) { h.w.WriteHeader(status) }

// Write aborts a long response, such as a backup, if the caller has lost permission to read it. The first
// write always goes through, because a caller that rotates its own token needs to receive the new secret.
func (h *restrictedWriter) Write(p []byte) (int, error) {
	if h.begun && h.ctx != nil && h.ctx.Err() != nil {
		return 0, context.Cause(h.ctx)
	}
	h.begun = true
	return h.w.Write(p)
}

// streaming converts the writer that a handler received into a writer for a streamed response. After the
// caller has lost access, the writer keeps working for reasonTime.
func streaming(w http.ResponseWriter) http.ResponseWriter {
	switch h, held := w.(*restrictedWriter); {
	case !held:
		return w // This response is only collected as part of another response, which is sent later.
	case h.ctx == nil:
		return h.w
	default:
		return &streamWriter{ResponseWriter: h.w, ctx: h.ctx}
	}
}

type streamWriter struct {
	http.ResponseWriter
	ctx   context.Context
	until time.Time // the deadline for further writes; set by the first write after ctx is canceled
}

// Unwrap gives http.ResponseController access to Flush and Hijack.
func (s *streamWriter) Unwrap() http.ResponseWriter { return s.ResponseWriter }

func (s *streamWriter) Write(p []byte) (int, error) {
	if s.ctx.Err() != nil {
		if s.until.IsZero() {
			s.until = time.Now().Add(reasonTime)
		}
		if time.Now().After(s.until) {
			return 0, context.Cause(s.ctx)
		}
	}
	return s.ResponseWriter.Write(p)
}
