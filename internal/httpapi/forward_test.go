package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

var follower = NodeStatus{State: swarm.LocalNodeStateActive, ControlAvailable: true}

func TestNoLeader(t *testing.T) {
	h := newHarness(t, noEngine)
	h.node.set(follower, nil)
	h.handler.(*server).leaderWait = 10 * time.Millisecond
	status, _, body := h.call("GET", "/nodes", "")
	if status != http.StatusInternalServerError || !strings.Contains(body, "The swarm does not have a leader") {
		t.Fatalf("%d %s", status, body)
	}
}

// TestFollowerPassesOn checks that a follower forwards requests about the cluster state, and no other
// requests, to the leader, with their body and API version.
func TestFollowerPassesOn(t *testing.T) {
	lead := newHarness(t, noEngine)
	lead.found()
	// This server is the leader's endpoint on the node-to-node port.
	port := httptest.NewServer(http.StripPrefix("/shoal/api", Forwarded(lead.handler)))
	t.Cleanup(port.Close)

	h := newHarness(t, noEngine)
	h.node.set(follower, nil)
	h.node.leader = Proxy(http.DefaultTransport, port.URL+"/shoal/api")
	if status, _, body := h.call("GET", "/v1.44/nodes", ""); status != 200 || !strings.Contains(body, "nodenodenode") {
		t.Errorf("nodes by a follower: %d %s", status, body)
	}
	if status, _, body := h.call("GET", "/services/nosuch", ""); status != 404 || !strings.Contains(body, "service nosuch not found") {
		t.Errorf("the leader's refusal by a follower: %d %s", status, body)
	}
	if status, _, body := h.call("GET", "/v1.99/nodes", ""); status != 400 {
		t.Errorf("wrong version: %d %s", status, body)
	}

	// Another manager may access the cluster state, but not the endpoints that control this machine.
	for path, want := range map[string]int{"/nodes": 200, "/containers/json": 403, "/info": 403, "/swarm/leave": 403} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, port.URL+"/shoal/api"+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		setForwarded(r, administrator())
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if path == "/swarm/leave" && resp.StatusCode == 404 {
			continue // this path has no route for the GET method
		}
		if resp.StatusCode != want {
			t.Errorf("peer asks for %s: %d, want %d", path, resp.StatusCode, want)
		}
	}
}

// TestOneHop checks that a request is forwarded only once when two managers each consider the other manager
// the leader.
func TestOneHop(t *testing.T) {
	a, b := newHarness(t, noEngine), newHarness(t, noEngine)
	a.node.set(follower, nil)
	a.handler.(*server).leaderWait = time.Nanosecond
	b.node.set(follower, nil)
	hops := 0
	port := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hops++
		Forwarded(b.handler).ServeHTTP(w, r)
	}))
	t.Cleanup(port.Close)
	a.node.leader = Proxy(http.DefaultTransport, port.URL)
	b.node.leader = Proxy(http.DefaultTransport, port.URL)
	status, _, body := a.call("GET", "/nodes", "")
	if status != 500 || !strings.Contains(body, "does not have a leader") || hops != 1 {
		t.Fatalf("%d %s after %d hops", status, body, hops)
	}
}

// TestWaitsForALeader covers a leader change while a client waits for a response. The first attempts reach a
// dead leader and a former leader, and then the new leader responds. The request must succeed, and the write
// must be applied exactly once.
func TestWaitsForALeader(t *testing.T) {
	lead := newHarness(t, noEngine)
	lead.found()
	var tries, done atomic.Int32
	port := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if tries.Add(1) < 3 {
			w.Header().Set(undoneHeader, "true")
			writeError(w, errNoLeader)
			return
		}
		done.Add(1)
		Forwarded(lead.handler).ServeHTTP(w, r)
	}))
	t.Cleanup(port.Close)
	dead := httptest.NewServer(http.NotFoundHandler())
	dead.Close()

	h := newHarness(t, noEngine)
	h.node.set(follower, nil)
	h.node.mu.Lock()
	h.node.leader = Proxy(http.DefaultTransport, dead.URL)
	h.node.mu.Unlock()
	next := time.AfterFunc(3*leaderPollInterval, func() {
		h.node.mu.Lock()
		h.node.leader = Proxy(http.DefaultTransport, port.URL)
		h.node.mu.Unlock()
	})
	t.Cleanup(func() { next.Stop() })
	status, _, body := h.call("POST", "/services/create", `{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"x"}}}`)
	if status != http.StatusCreated || done.Load() != 1 {
		t.Fatalf("%d %s; done %d times", status, body, done.Load())
	}
}

// TestDemotedManagerAnswersAsAWorker covers a manager that the leader has already made a worker, and that has not
// restarted in that role yet. The leader's port refuses its requests, but the client must not get that refusal.
func TestDemotedManagerAnswersAsAWorker(t *testing.T) {
	for _, tt := range []struct {
		method, path string
		status       int
		says         string
	}{
		{"POST", "/swarm/leave", http.StatusOK, ""},
		{"GET", "/nodes", http.StatusServiceUnavailable, "Worker nodes can't be used"},
		{"DELETE", "/services/web", http.StatusServiceUnavailable, "Worker nodes can't be used"},
	} {
		t.Run(tt.method+" "+tt.path, func(t *testing.T) {
			h := newHarness(t, noEngine)
			var attempts atomic.Int32
			port := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if attempts.Add(1) == 2 {
					h.node.set(NodeStatus{State: swarm.LocalNodeStateActive, NodeID: "n1"}, nil)
				}
				http.Error(w, "node n1 is not a manager", http.StatusForbidden)
			}))
			t.Cleanup(port.Close)
			h.node.set(NodeStatus{State: swarm.LocalNodeStateActive, NodeID: "n1", ControlAvailable: true}, nil)
			h.node.leader = Proxy(http.DefaultTransport, port.URL)
			if status, _, body := h.call(tt.method, tt.path, ""); status != tt.status || !strings.Contains(body, tt.says) {
				t.Errorf("%d %s after %d attempts", status, body, attempts.Load())
			}
		})
	}
}

// TestRefusalOfTheAPIIsPassedOn checks that a follower does not repeat a request that the leader's API has forbidden.
func TestRefusalOfTheAPIIsPassedOn(t *testing.T) {
	lead := newHarness(t, noEngine)
	lead.found()
	var attempts atomic.Int32
	port := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		attempts.Add(1)
		r.URL.Path = "/info" // Other managers may not use this endpoint.
		Forwarded(lead.handler).ServeHTTP(w, r)
	}))
	t.Cleanup(port.Close)
	h := newHarness(t, noEngine)
	h.node.set(follower, nil)
	h.node.leader = Proxy(http.DefaultTransport, port.URL)
	if status, _, body := h.call("GET", "/nodes", ""); status != http.StatusForbidden || attempts.Load() != 1 {
		t.Errorf("%d %s after %d attempts", status, body, attempts.Load())
	}
}

// TestSentIsNotSentAgain covers a connection to the leader that breaks during a request. A write is not
// retried, because it may have been applied. A read is retried.
func TestSentIsNotSentAgain(t *testing.T) {
	var asked atomic.Int32
	port := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		asked.Add(1)
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(port.Close)
	h := newHarness(t, noEngine)
	h.node.set(follower, nil)
	h.handler.(*server).leaderWait = 5 * leaderPollInterval
	h.node.leader = Proxy(&http.Transport{DisableKeepAlives: true}, port.URL)
	status, _, body := h.call("POST", "/services/create", `{"Name":"web"}`)
	if status != http.StatusServiceUnavailable || asked.Load() != 1 {
		t.Errorf("%d %s after %d tries", status, body, asked.Load())
	}
	asked.Store(0)
	if status, _, body = h.call("GET", "/services", ""); status == http.StatusOK || asked.Load() < 2 {
		t.Errorf("%d %s after %d tries", status, body, asked.Load())
	}
}

// TestSlowRequestWaitsForALeader checks that the time which the old leader spent on a request does not count as
// waiting for a new leader.
func TestSlowRequestWaitsForALeader(t *testing.T) {
	t.Parallel()
	const wait = 2 * time.Second
	var attempts atomic.Int32
	port := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if attempts.Add(1) == 1 {
			time.Sleep(wait)
			w.Header().Set(undoneHeader, "true")
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(port.Close)
	h := newHarness(t, noEngine)
	h.node.set(follower, nil)
	h.node.leader = Proxy(http.DefaultTransport, port.URL)
	h.handler.(*server).leaderWait = wait
	if status, _, body := h.call("DELETE", "/services/web", ""); status != http.StatusOK || attempts.Load() != 2 {
		t.Fatalf("%d %s after %d attempts", status, body, attempts.Load())
	}
}
