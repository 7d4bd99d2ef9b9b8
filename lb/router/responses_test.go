package router

import (
	"net/http"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

func TestResponsesExpire(t *testing.T) {
	var r responses
	start := time.Unix(1000, 0)
	r.add(start, 200, false)
	r.add(start, 503, true)
	r.add(start.Add(20*time.Second), 500, false)
	for after, want := range map[time.Duration]api.Responses{
		20 * time.Second: {
			Minute: api.ResponseCounts{Requests: 3, Errors: 2, Unavailable: 1, Regressions: 1}, Latest: api.ResponseCounts{Requests: 1, Errors: 1},
		},
		time.Minute:     {Minute: api.ResponseCounts{Requests: 1, Errors: 1}, SinceError: 40 * time.Second},
		2 * time.Minute: {},
	} {
		var got api.Responses
		if r.addTo(&got, start.Add(after)); got != want {
			t.Errorf("after %s: %+v, want %+v", after, got, want)
		}
	}
}

func TestEndOfAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		statuses []int // one each second
		want     time.Duration
	}{
		"successes after an outage":    {[]int{200, 503, 503, 503, 503, 503, 200, 302}, 2 * time.Second},
		"a missing page is no success": {[]int{503, 503, 503, 503, 503, 404}, 0},
		"another error":                {[]int{503, 503, 503, 503, 503, 200, 500}, 0},
		"a second outage":              {[]int{500, 500, 500, 500, 500, 200, 500, 500, 500, 500, 500, 200}, 0},
		"only some requests fail":      {[]int{500, 500, 500, 200, 500, 500, 500, 200}, 0},
	} {
		var r responses
		now := time.Unix(1000, 0)
		for _, status := range c.statuses {
			r.add(now, status, false)
			now = now.Add(time.Second)
		}
		var got api.Responses
		if r.addTo(&got, now); got.SinceOutage != c.want {
			t.Errorf("%s: %+v, want the outage to have ended %s ago", name, got, c.want)
		}
	}
}

// TestRegressions checks that an error counts as a regression only if the same request has succeeded before.
func TestRegressions(t *testing.T) {
	var broken atomic.Bool
	addr := task(t, func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() || r.URL.RawQuery != "" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	e := newEdge(t, route.Route{}, addr)
	e.want(t, 200, "", "GET", "/", "")
	if got := e.tables.now.Load().traffic(api.RouteQuestion{}, time.Now()); len(got) > 0 {
		t.Errorf("a route without errors is reported unasked: %+v", got)
	}
	e.want(t, 500, "", "GET", "/?provoked", "")
	e.want(t, 500, "", "GET", "/?provoked", "")
	broken.Store(true)
	e.want(t, 500, "", "GET", "/", "")
	want := api.ResponseCounts{Requests: 4, Errors: 3, Regressions: 1}
	eventually(t, "the responses are counted", func() bool {
		got := e.tables.now.Load().traffic(api.RouteQuestion{Services: []string{"id-web"}}, time.Now())
		return len(got) == 1 && got[0].Minute == want && got[0].Tasks["task-"+addr].Minute == want
	})
}

// TestFormerPort checks that a task keeps serving while its route has a port on which it does not listen.
func TestFormerPort(t *testing.T) {
	addr := task(t, says("old"))
	const closed = 1
	e := newEdge(t, route.Route{Port: closed})
	s := serviceOf(t, addr)
	s.FormerPort = new(netip.MustParseAddrPort(addr).Port())
	retire(e.tables.update(update{Set: []lb.HTTPService{s}}))
	e.want(t, 200, "old", "GET", "/", "")
}
