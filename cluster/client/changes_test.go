package client

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// changingLeader answers AwaitChange for a state that changes at given times. It needs the clock of package synctest.
type changingLeader struct {
	began    time.Time
	changes  []time.Duration
	status   int
	requests int
}

func (l *changingLeader) index() int {
	n, _ := slices.BinarySearch(l.changes, time.Since(l.began)+1)
	return n
}

func (l *changingLeader) RoundTrip(r *http.Request) (*http.Response, error) {
	l.requests++
	w := httptest.NewRecorder()
	within, err := time.ParseDuration(r.URL.Query().Get("within"))
	if l.status != 0 || err != nil {
		w.WriteHeader(l.status)
		return w.Result(), err
	}
	if n := l.index(); r.URL.Query().Get("after") == fmt.Sprint(n) {
		if n < len(l.changes) {
			within = min(within, l.changes[n]-time.Since(l.began))
		}
		time.Sleep(within)
	}
	fmt.Fprintf(w, `{"Index": %d}`, l.index())
	return w.Result(), nil
}

func TestChanges(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for name, c := range map[string]struct {
		leader changingLeader
		due    time.Duration
		// wantReads has the times at which the waits end. The first one only learns the index.
		wantReads    []time.Duration
		wantRequests int
	}{
		"nothing changes": {wantReads: []time.Duration{100 * ms, 100*ms + endpoint.MaxChangeWait}, wantRequests: 2},
		"changes end the wait": {
			leader:    changingLeader{changes: []time.Duration{3 * s, 3*s + ms, 3*s + 2*ms, 5 * s}},
			wantReads: []time.Duration{100 * ms, 3 * s, 3100 * ms, 5 * s}, wantRequests: 4,
		},
		"the caller has a time": {due: 2 * s, wantReads: []time.Duration{100 * ms, 2 * s, 2100 * ms}, wantRequests: 2},
		"an older leader": {
			leader:    changingLeader{status: http.StatusNotFound},
			wantReads: []time.Duration{100 * ms, 200 * ms, 300 * ms}, wantRequests: 1,
		},
		"no leader": {
			leader:    changingLeader{status: http.StatusServiceUnavailable},
			wantReads: []time.Duration{100 * ms, 200 * ms, 300 * ms}, wantRequests: 3,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.leader.began = time.Now()
				changes := New("http://shoal", &c.leader).Changes()
				var due time.Time
				if c.due > 0 {
					due = time.Now().Add(c.due)
				}
				var reads []time.Duration
				for len(reads) < len(c.wantReads) && changes.WaitUntil(t.Context(), due) {
					reads = append(reads, time.Since(c.leader.began))
				}
				if !slices.Equal(reads, c.wantReads) || c.leader.requests != c.wantRequests {
					t.Errorf("reads at %v after %d requests, want %v after %d", reads, c.leader.requests, c.wantReads, c.wantRequests)
				}
			})
		})
	}
}

func TestAnOutageBeginsWithTheFirstFailedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		changes := New("http://shoal", &changingLeader{began: time.Now()}).Changes()
		for range 2 {
			changes.Wait(ctx)
			changes.Wait(ctx) // This quiet time is no part of the outage.
			for _, want := range []time.Duration{0, readPause, 2 * readPause} {
				if got := changes.Failed(); got != want {
					t.Errorf("the reads have failed for %s, want %s", got, want)
				}
				changes.Wait(ctx)
			}
		}
		cancel()
		if changes.Wait(ctx) {
			t.Error("the wait has ignored the end of its context")
		}
	})
}
