package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestClientVersions(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	// The client of 0.6.0 checks its objects before it deploys, with an endpoint that is gone.
	const plan, goAgent = "POST /shoal/objects/preview", "Go-http-client/1.1"
	for _, step := range []struct {
		pid            int32
		agent, request string
		isRefused      bool
	}{
		{1, "shoal/0.5.0", "GET /_ping", false},
		{1, "shoal/0.5.0", "GET /v1.50/nodes", true},
		{1, "shoal/fffd74c", "GET /nodes", true},
		{2, goAgent, plan, false},
		{2, "shoal/0.6.0", "GET /nodes", false},
		{2, "shoal/0.6.0", plan, true},
		{2, goAgent, plan, true},
		{2, goAgent, "POST /shoal/stacks/shop/down", true}, // After a 404, "down" would continue, and lose the releases.
		{2, goAgent, "GET /shoal/maintenance", false},
		{2, "", plan, false}, // The web console sends its requests in the context of "shoal ui".
		{3, goAgent, plan, false},
		{3, "shoal/0.7.0", plan, false},
		{3, "shoal/dev", plan, false},
		{3, "Docker-Client/0.1.0 (linux)", "GET /nodes", false},
	} {
		c := administrator()
		c.pid = step.pid
		method, path, _ := strings.Cut(step.request, " ")
		r := httptest.NewRequestWithContext(withCaller(t.Context(), c), method, path, nil)
		r.Header.Set("User-Agent", step.agent)
		w := httptest.NewRecorder()
		h.handler.ServeHTTP(w, r)
		isRefused := w.Code == http.StatusBadRequest && strings.Contains(w.Body.String(), "too old for this command")
		accepted := http.StatusOK
		if step.request == plan {
			accepted = http.StatusNotFound
		}
		if isRefused != step.isRefused || !isRefused && w.Code != accepted {
			t.Errorf("%+v: %d %s", step, w.Code, w.Body)
		}
	}
}

// The client of 0.6.0 would continue its "down" after status 403 or 404, and lose the releases.
func TestUnknownRequestFromAnotherManager(t *testing.T) {
	h := newHarness(t, noEngine)
	h.found()
	c := administrator()
	c.way = fromManager
	w := httptest.NewRecorder()
	h.handler.ServeHTTP(w, httptest.NewRequestWithContext(withCaller(t.Context(), c), http.MethodPost, "/shoal/stacks/shop/down", nil))
	if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "shoal swarm upgrade") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
