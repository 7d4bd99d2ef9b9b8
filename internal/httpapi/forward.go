package httpapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Only the leader reads and writes the cluster state, so that a response never shows older state than the
// previous response. Other managers forward requests to the leader unchanged, over the cluster port. There is
// at most one hop: a manager that receives a forwarded request and is not the leader returns an error.
//
// During a leader change, no manager can respond for a moment. The manager that the client contacted waits,
// and retries for as long as it is certain that the request has had no effect, or its endpoint is repeatable.

// Forwarded marks requests to h as forwarded by another manager, and reads the identity of the original
// caller. Such requests may access the cluster state, but not this machine's Docker Engine. The calling code
// must have verified that the sender is a manager.
func Forwarded(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := forwardedCaller(r)
		if err != nil {
			writeError(w, errdefs.ErrUnauthenticated.WithMessage(err.Error()))
			return
		}
		h.ServeHTTP(w, r.WithContext(withCaller(r.Context(), c)))
	})
}

// undoneHeader marks the answer of a manager that did not apply a forwarded request
// because it is not the leader.
const undoneHeader = "Shoal-Undone"

// attempt is one attempt to have a request answered by the leader.
type attempt struct {
	sent   atomic.Bool // parts of the request may have reached the leader
	undone bool        // the request was not applied and no response was sent, so a retry is safe
}

type attemptKey struct{}

// notApplied reports whether an error means that the cluster's state was not changed,
// because this manager is not the leader or there is none.
func notApplied(err error) bool {
	var e interface{ Undone() }
	return errors.Is(err, errNoLeader) || errors.As(err, &e)
}

// Proxy forwards requests to the API of a leader at base.
func Proxy(transport http.RoundTripper, base string) http.Handler {
	target, err := url.Parse(base)
	return &httputil.ReverseProxy{
		Transport:     transport,
		FlushInterval: -1, // logs are sent as they are written
		// Proxy errors are not logged, because the client notices an interrupted stream itself.
		ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			if err == nil {
				r.SetURL(target)
			}
			setForwarded(r.Out, callerOf(r.In.Context()))
		},
		ModifyResponse: func(r *http.Response) error {
			if r.Header.Get(undoneHeader) != "" || isSenderRefused(r) {
				return errNoLeader
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			a, ok := r.Context().Value(attemptKey{}).(*attempt)
			switch reads := r.Method == http.MethodGet || r.Method == http.MethodHead; {
			case ok && r.Context().Err() == nil && (reads || !a.sent.Load() || notApplied(err)):
				a.undone = true
				return
			case notApplied(err):
				writeError(w, err)
				return
			}
			writeError(w, errdefs.ErrUnavailable.WithMessage("the leader of the swarm does not answer: "+err.Error()+
				"; the request may have been applied, so check that before you repeat it"))
		},
	}
}

// isSenderRefused reports whether the leader's port has refused a forwarded request before it reached the API, whose
// responses all have a version header. That happens to a manager that was demoted and has not learned it yet. The
// request then waits as for a new leader, until this node has its new role and can respond as a worker.
func isSenderRefused(r *http.Response) bool {
	return r.StatusCode == http.StatusForbidden && r.Header.Get("Api-Version") == ""
}

// msgNoLeader begins with Docker Swarm's error text, because tools match on that text.
const msgNoLeader = "The swarm does not have a leader. " +
	"It's possible that too few managers are online. Make sure more than half of the managers are online. " +
	`If they are permanently lost, recover the cluster without them with "shoal swarm init --force-new-cluster".`

var errNoLeader = errdefs.ErrUnknown.WithMessage("rpc error: code = Unknown desc = " + msgNoLeader)

const (
	// leaderWait is how long a request waits for a leader: several times the duration
	// of an election.
	leaderWait = 5 * time.Second
	// leaderPollInterval is the interval between checks for a leader.
	leaderPollInterval = 20 * time.Millisecond
)

// forwardToLeader handles a request about the cluster state locally if this manager is the leader, and
// otherwise forwards the request to the leader. A request from another manager is tried only once, because
// that manager retries it.
func (s *server) forwardToLeader(w http.ResponseWriter, r *request, route *route) error {
	if callerOf(r.Context()).way == fromManager {
		err := s.tryLeader(w, r, route)
		if notApplied(err) {
			w.Header().Set(undoneHeader, "true")
		}
		return err
	}
	limit := maxBody
	hasStack := route.Pattern == endpoint.SubmitDeployment.Path || route.Pattern == endpoint.PlanDeployment.Path
	if hasStack && r.Method == http.MethodPost {
		limit = api.MaxDeploymentRequest
	}
	// The body is buffered for further attempts.
	body, err := io.ReadAll(io.LimitReader(r.Body, int64(limit)+1))
	if err != nil {
		return invalid("read the request: %v", err)
	}
	if len(body) > limit {
		return errTooLarge{limit}
	}
	var until time.Time
	for {
		r.Body = io.NopCloser(bytes.NewReader(body))
		err := s.tryLeader(w, r, route)
		if until.IsZero() {
			// The wait begins after the first attempt, because the leader can change while a slow request is running.
			until = time.Now().Add(s.leaderWait)
		}
		if !notApplied(err) || !notify.Sleep(r.Context(), leaderPollInterval) || time.Now().After(until) {
			return err
		}
		if err := s.admit(route, r); err != nil {
			return err // the node is no longer a manager
		}
	}
}

// tryLeader makes one attempt to have the leader handle a request. Pass the error to notApplied to find out
// whether a retry is safe.
func (s *server) tryLeader(w http.ResponseWriter, r *request, route *route) error {
	if r.control != nil {
		c, conditional, err := r.condition()
		if err != nil {
			return err
		}
		if conditional {
			r.Request = r.WithContext(control.WithPrecondition(r.Context(), c))
		}
		if err := r.joinDeployment(); err != nil {
			return err
		}
		if err := r.takeAnswers(); err != nil {
			return err
		}
		ctx, done := r.control.TrackPreparation(r.Context())
		defer done()
		r.Request = r.WithContext(control.OnRollout(ctx, func(id string) { w.Header().Set(api.RolloutHeader, id) }))
		return runAsLeader(w, r, route)
	}
	h := s.node.Forward()
	if h == nil || callerOf(r.Context()).way == fromManager {
		return errNoLeader
	}
	a := &attempt{}
	ctx := context.WithValue(r.Context(), attemptKey{}, a)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { a.sent.Store(true) }})
	w, done := r.forwarded(w)
	defer done()
	h.ServeHTTP(w, r.WithContext(ctx))
	if a.undone {
		return errNoLeader
	}
	return nil
}

// runAsLeader runs a request's handler. A refused write says nothing about what the handler did before that write, so
// runAsLeader replaces the error if a retry is not safe.
func runAsLeader(w http.ResponseWriter, r *request, route *route) error {
	var hasCommitted atomic.Bool
	r.Request = r.WithContext(store.OnEffect(r.Context(), func() { hasCommitted.Store(true) }))
	err := route.Handler(w, r)
	hasAnswered := r.response.status != 0
	mayRepeat := !hasAnswered && (!hasCommitted.Load() || route.Where.repeatable)
	if mayRepeat || !notApplied(err) {
		return err
	}
	return unavailable("the leader of the swarm changed during the request: %v; "+
		"the request may have been applied in part, so check that before you repeat it", err)
}
