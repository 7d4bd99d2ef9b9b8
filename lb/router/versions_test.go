package router

import (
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

// site is one version of a web application: its page names its script. It counts the requests for other URLs.
func site(name string, missed *atomic.Int64) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/", strings.HasPrefix(r.URL.Path, "/spa/") && r.URL.Path != "/spa/"+name+".js":
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			_, _ = io.WriteString(w, "/"+name+".js")
		case strings.HasSuffix(r.URL.Path, "/"+name+".js"):
			_, _ = io.WriteString(w, "script of "+name)
		default:
			missed.Add(1)
			http.NotFound(w, r)
		}
	}
}

// updating returns a service that is being updated to revision 2. An address may be "".
func updating(t testing.TB, oldTask, newTask string) lb.HTTPService {
	s := serviceOf(t)
	s.Revision, s.Recovery = 2, api.RecoveryStarting
	for i, address := range []string{oldTask, newTask} {
		if address != "" {
			b := serviceOf(t, address).Backends[0]
			b.Revision = uint64(i + 1)
			s.Backends = append(s.Backends, b)
		}
	}
	return s
}

func (e *edge) change(s lb.HTTPService) (left []*backend) {
	return e.tables.update(update{Set: []lb.HTTPService{s}})
}

func TestAssetsOfBothVersions(t *testing.T) {
	for _, scheme := range []route.Scheme{route.HTTP, route.H2C} {
		var missed atomic.Int64
		e := newEdge(t, route.Route{Scheme: scheme})
		e.change(updating(t, task(t, site("old", &missed)), task(t, site("new", &missed))))
		for range 20 {
			for _, name := range []string{"old", "new"} {
				e.want(t, 200, "script of "+name, "GET", "/"+name+".js", "")
				e.want(t, 200, "script of "+name, "GET", "/spa/"+name+".js", "", "Sec-Fetch-Dest: script")
			}
		}
		for method, tasks := range map[string]int64{"GET": 2, "HEAD": 2, "POST": 1, "DELETE": 1} {
			missed.Store(0)
			if e.want(t, 404, "", method, "/none.js", ""); missed.Load() != tasks {
				t.Errorf("%s has reached %d tasks, want %d", method, missed.Load(), tasks)
			}
		}
	}
}

func TestOnlyAssetsReachTheOtherVersion(t *testing.T) {
	var missed atomic.Int64
	e := newEdge(t, route.Route{})
	e.change(updating(t, task(t, site("old", &missed)), task(t, site("new", &missed))))
	for _, test := range []struct {
		path, header string
		tasks        int64
	}{
		{"/page", "Sec-Fetch-Dest: document", 1},
		{"/wiki/Node.js", "Sec-Fetch-Dest: iframe", 1},
		{"/page.html", "Accept: text/html", 1},
		{"/api/orders.json", "Sec-Fetch-Dest: empty", 1},
		{"/api/orders?file=a.js", "Referer: http://web.test/", 1},
		{"/bundle", "Sec-Fetch-Dest: script", 2},
		{"/app.wasm", "Sec-Fetch-Dest: empty", 2},
		{"/logo.PNG?v=2", "Accept: */*", 2},
	} {
		missed.Store(0)
		if e.want(t, 404, "", "GET", test.path, "", test.header); missed.Load() != test.tasks {
			t.Errorf("%s with %s has reached %d tasks, want %d", test.path, test.header, missed.Load(), test.tasks)
		}
	}
}

func TestFailureOfTheOtherVersionKeepsThe404(t *testing.T) {
	e := newEdge(t, route.Route{})
	s := updating(t, task(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), task(t, http.NotFound))
	s.Backends[0].Far = true
	e.change(s)
	e.want(t, 404, "not found", "GET", "/old.js", "")
}

func TestCanaryForChosenClientsStaysHidden(t *testing.T) {
	var missed atomic.Int64
	e := newEdge(t, route.Route{})
	s := serviceOf(t, task(t, site("stable", &missed)))
	s.New, s.Canary = serviceOf(t, task(t, site("canary", &missed))).Backends, &api.Canary{Cookie: "beta"}
	e.change(s)
	e.want(t, 404, "", "GET", "/canary.js", "")
	s.Canary = &api.Canary{Share: 0}
	e.change(s)
	e.want(t, 404, "", "GET", "/canary.js", "")
	s.Canary = &api.Canary{Share: 1}
	e.change(s)
	e.want(t, 200, "script of canary", "GET", "/canary.js", "")
}

func TestLastOldTaskServesItsAssets(t *testing.T) {
	var missed atomic.Int64
	oldTask, newTask := task(t, site("old", &missed)), task(t, site("new", &missed))
	e := newEdge(t, route.Route{})
	e.change(updating(t, oldTask, ""))
	before := time.Now()
	e.want(t, 200, "/old.js", "GET", "/", "")

	// The task stops before its replacement starts. Only assets reach it, and pages wait.
	left := e.change(updating(t, "", ""))
	page := e.post(t.Context(), 0)
	e.awaitHeld(t, 1)
	e.want(t, 200, "script of old", "GET", "/old.js", "", "Referer: http://web.test/")
	e.change(updating(t, "", newTask))
	wantResult(t, page, "200 /new.js")
	e.want(t, 200, "script of old", "GET", "/old.js", "")

	retire(left)
	if waited := time.Since(before); waited < assetTime {
		t.Errorf("the task was given up %v after its last page", waited)
	}
	e.want(t, 404, "", "GET", "/old.js", "")
}

func TestOnlyPagesOfAnOldVersionDelayItsRemoval(t *testing.T) {
	var missed atomic.Int64
	oldTask, newTask := task(t, site("old", &missed)), task(t, site("new", &missed))
	e := newEdge(t, route.Route{})
	s := updating(t, oldTask, newTask)
	s.Backends[0].Far = true
	e.change(s)
	e.want(t, 200, "/new.js", "GET", "/", "")
	if left := e.change(updating(t, "", newTask)); left[0].staysUntil.After(time.Now()) {
		t.Error("a standby stays for the pages of its replacement")
	}
	e.want(t, 200, "/new.js", "GET", "/", "")
	if left := e.change(updating(t, "", "")); !left[0].staysUntil.IsZero() {
		t.Error("a task of the current version stays")
	}
}
