package router

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
)

func TestHealthPath(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, says("app")))
	if e.health.isInRotation(time.Now()) {
		t.Error("in rotation without a load balancer")
	}
	e.want(t, 200, "ok\n", "GET", api.HealthPath, "")
	e.want(t, 200, "ok\n", "GET", api.HealthPath, "", "Host", "192.0.2.1")
	passed := time.Now()

	e.health.outOfService.Store(true)
	e.want(t, 503, "", "GET", api.HealthPath, "")
	e.want(t, 200, "app", "GET", "/", "")
	if !e.health.isInRotation(passed) || e.health.isInRotation(passed.Add(api.HealthCheckGrace)) {
		t.Error("the node must leave the rotation one grace period after the last successful check")
	}
}

func TestDrainIsSentToTheProxy(t *testing.T) {
	if u, differs := difference(&wanted{}, wanted{outOfService: true}); !differs || !u.OutOfService {
		t.Errorf("update %+v, differs: %v", u, differs)
	}
}

func TestChallengeAfterRedirectToHTTPS(t *testing.T) {
	e := newEdge(t, route.Route{Secure: true}, task(t, says("app")))
	r := httptest.NewRequest("GET", "https://web.test"+challengePath+"known", nil)
	w := httptest.NewRecorder()
	e.ServeHTTP(w, r.WithContext(withClient(r.Context(), &client{secure: true})))
	if w.Body.String() != "proof" {
		t.Errorf("got %d %q", w.Code, w.Body)
	}
}
