package router

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// recovering sets the recovery state and the tasks of the test service.
func (e *edge) recovering(t testing.TB, r api.Recovery, tasks ...string) {
	s := serviceOf(t, tasks...)
	s.Recovery = r
	retire(e.tables.update(update{Set: []lb.HTTPService{s}}))
}

// post sends a request in the background. The returned channel receives the response's status and body, or the error.
func (e *edge) post(ctx context.Context, size int) <-chan string {
	result := make(chan string, 1)
	go func() {
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://web.test/", strings.NewReader(strings.Repeat("x", size)))
		resp, err := e.client.Do(req)
		if err != nil {
			result <- err.Error()
			return
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		result <- fmt.Sprint(resp.StatusCode, " ", string(text))
	}()
	return result
}

func (e *edge) awaitHeld(t testing.TB, n int) {
	t.Helper()
	eventually(t, fmt.Sprint(n, " requests are held"), func() bool {
		e.held.mu.Lock()
		defer e.held.mu.Unlock()
		return e.held.total == n
	})
}

func wantResult(t testing.TB, result <-chan string, prefix string) {
	t.Helper()
	if got := <-result; !strings.HasPrefix(got, prefix) {
		t.Errorf("got %q, want %q", got, prefix)
	}
}

func countsBody(w http.ResponseWriter, r *http.Request) {
	n, _ := io.Copy(io.Discard, r.Body)
	_, _ = fmt.Fprint(w, n, " bytes")
}

var bodySizes = []int{0, 5, smallBody, smallBody * 20}

// TestHoldThroughCrash goes through the stages of a task crash: the task closes its keep-alive connection and
// refuses new connections, the managers notice the crash, and they start a replacement. Requests that arrive
// at any of these stages must be answered.
func TestHoldThroughCrash(t *testing.T) {
	l := listen(t)
	crashing := &http.Server{Handler: http.HandlerFunc(countsBody)}
	go func() { _ = crashing.Serve(l) }()
	e := newEdge(t, route.Route{}, l.Addr().String())
	e.want(t, 200, "0 bytes", "GET", "/", "")

	var results []<-chan string
	for _, step := range []func(){
		func() { _ = crashing.Close() },
		func() { e.recovering(t, api.RecoveryPossible) },
		func() { e.recovering(t, api.RecoveryStarting) },
	} {
		step()
		for _, size := range bodySizes {
			results = append(results, e.post(t.Context(), size))
		}
		e.awaitHeld(t, len(results))
	}
	e.set(t, task(t, countsBody))
	for i, result := range results {
		wantResult(t, result, fmt.Sprint("200 ", bodySizes[i%len(bodySizes)], " bytes"))
	}
	e.awaitHeld(t, 0)
	if len(e.asked) > 0 {
		t.Error("a service that does not sleep was woken")
	}
}

// TestHoldEnds checks that requests that are held waiting for a task stop waiting when no task is expected
// anymore, when the route's timeout expires, or when the client disconnects.
func TestHoldEnds(t *testing.T) {
	e := newEdge(t, route.Route{})
	e.recovering(t, api.RecoveryStarting)
	ctx, leave := context.WithCancel(t.Context())
	e.post(ctx, 0)
	stopped := e.post(t.Context(), 0)
	e.awaitHeld(t, 2)
	leave()
	e.awaitHeld(t, 1)
	e.recovering(t, api.RecoveryNone)
	wantResult(t, stopped, "503 ")
	e.awaitProblem(t, "service web has no running task")

	e = newEdge(t, route.Route{Timeout: 50 * time.Millisecond})
	e.recovering(t, api.RecoveryStarting)
	e.wantProblem(t, 504, "within 50ms", "GET", "/", "")

	e = newEdge(t, route.Route{}, task(t, countsBody))
	e.recovering(t, api.RecoveryPossible)
	e.wantProblem(t, 503, "has no running task", "GET", "/", "")
}

// TestHoldTime checks that a request that has been held for holdTime is not held any longer, even if a task
// is still expected.
func TestHoldTime(t *testing.T) {
	e := newEdge(t, route.Route{})
	x := &exchange{heldSince: time.Now().Add(-holdTime)}
	if err := e.hold(x, &members{expectedUntil: time.Now().Add(lb.StartTime)}); !errors.Is(err, errNotHeld) {
		t.Errorf("got %v, want %v", err, errNotHeld)
	}
}

func TestHeldRequestsAreLimited(t *testing.T) {
	e := newEdgeWith(t, func(h *handler) { h.held.limit = 2 * heldShare }, route.Route{})
	e.recovering(t, api.RecoveryStarting)
	first, second := e.post(t.Context(), 0), e.post(t.Context(), 0)
	e.awaitHeld(t, 2)
	e.wantProblem(t, 503, "too many requests are waiting", "GET", "/", "")
	e.set(t, task(t, countsBody))
	wantResult(t, first, "200")
	wantResult(t, second, "200")

	added := 0
	for i := range 100 {
		if e.held.add(fmt.Sprint("service", i)) {
			added++
		}
	}
	if added != e.held.limit {
		t.Errorf("%d requests of different services are held, want %d", added, e.held.limit)
	}
}

// TestHoldUntilHealthy checks that held requests are sent to a new task once it passes the route's health check.
func TestHoldUntilHealthy(t *testing.T) {
	var checks atomic.Int32
	e := newEdge(t, route.Route{Health: &route.Health{Path: "/health"}})
	e.recovering(t, api.RecoveryStarting)
	result := e.post(t.Context(), 0)
	e.awaitHeld(t, 1)
	e.set(t, task(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" {
			checks.Add(1)
		}
		if checks.Load() < 3 {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	wantResult(t, result, "200")
}

func TestRecoveryDeadline(t *testing.T) {
	now := time.Now()
	earlier := now.Add(-time.Hour)
	serving := &members{group: group{all: []*backend{{}}}}
	starting := &members{recovery: api.RecoveryStarting, expectedUntil: earlier}
	for name, c := range map[string]struct {
		was  *members
		is   api.Recovery
		want time.Time
	}{
		"an update begins":                 {serving, api.RecoveryStarting, now.Add(lb.StartTime)},
		"a task is still starting":         {starting, api.RecoveryStarting, earlier},
		"the last task has ended":          {serving, api.RecoveryPossible, now.Add(lb.DecideTime)},
		"the new task has failed":          {starting, api.RecoveryPossible, now.Add(lb.DecideTime)},
		"its node is silent":               {serving, api.RecoveryNodeSilent, now.Add(silenceTime)},
		"its node is still silent":         {&members{recovery: api.RecoveryNodeSilent, expectedUntil: earlier}, api.RecoveryNodeSilent, earlier},
		"still no decision":                {&members{recovery: api.RecoveryPossible, expectedUntil: earlier}, api.RecoveryPossible, earlier},
		"a new service finds no node":      {&members{}, api.RecoveryPossible, time.Time{}},
		"stopped, or an earlier leader":    {serving, api.RecoveryNone, time.Time{}},
		"a long backoff follows a failure": {starting, api.RecoveryNone, time.Time{}},
	} {
		if got := recoveryDeadline(c.was, c.is, now); !got.Equal(c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
