package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// loseLeader leaves the manager with only its own copy of the state.
func (n *fakeNode) loseLeader(q cluster.Quorum) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.alone, n.control = n.control, nil
	n.status.Quorum = q
}

// callStale sends a request such as "GET /nodes" with a value for the header that allows stale state.
func (w *world) callStale(allow, token, request string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequestWithContext(withCaller(w.t.Context(), administrator()), method, path, nil)
	r.Header.Set(endpoint.AllowStaleHeader, allow)
	if token != "" {
		r.Header.Set("Authorization", bearer+token)
	}
	rec := httptest.NewRecorder()
	w.handler.ServeHTTP(rec, r)
	return rec
}

func TestRestartedManagerNamesLostQuorumFirst(t *testing.T) {
	got := notManager(NodeStatus{State: swarm.LocalNodeStatePending, Quorum: cluster.QuorumLost}).Error()
	if !strings.HasPrefix(got, msgNoLeader) || !strings.Contains(got, msgNotReady) {
		t.Error(got)
	}
}

func TestWithoutQuorum(t *testing.T) {
	w := newWorld(t)
	w.handler.(*server).leaderWait = leaderPollInterval
	shop := w.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}})
	w.node.loseLeader(cluster.QuorumLost)
	// A manager that has restarted without a quorum is pending.
	for state, refused := range map[swarm.LocalNodeState]int{swarm.LocalNodeStateActive: 500, swarm.LocalNodeStatePending: 503} {
		w.node.status.State = state
		for _, c := range []struct {
			allow, token, request string
			status                int
			says                  string
		}{
			{"true", "", "GET /services", 200, "blog"},
			{"true", "", "GET /shoal/volumes", 200, "blog"},
			{"true", shop, "GET /services", 200, "shop"},
			{"true", shop, "GET /networks", 200, "shop"},
			{"true", shop, "GET /shoal/tokens", 403, "may not"},
			{"true", "wrong", "GET /services", 401, "token"},
			{"", "", "GET /services", refused, "does not have a leader"},
			{"false", "", "GET /services", refused, "does not have a leader"},
			{"maybe", "", "GET /services", 400, "must be true or false"},
			{"true", "", "GET /shoal/stacks/shop", 500, "does not have a leader"},
			{"true", "", "GET /swarm/unlockkey", 500, "does not have a leader"},
			{"true", "", "DELETE /services/shop", 500, "--force-new-cluster"},
		} {
			got := w.callStale(c.allow, c.token, c.request)
			body, isMarked := got.Body.String(), got.Header().Get(endpoint.StaleHeader) == "true"
			leaks := c.token == shop && strings.Contains(body, "blog")
			if got.Code != c.status || !strings.Contains(body, c.says) || isMarked != (c.status == 200) || leaks {
				t.Errorf("%s, %+v: status %d, marked %v: %s", state, c, got.Code, isMarked, body)
			}
		}
	}
	w.node.status.State, w.node.status.Err = swarm.LocalNodeStateError, "replaced"
	if got := w.callStale("true", "", "GET /services"); got.Code != http.StatusServiceUnavailable {
		t.Errorf("a replaced manager answers %d %s", got.Code, got.Body)
	}
}

// electingNode reports an election for the first calls of Status.
type electingNode struct {
	*fakeNode
	calls int
}

func (n *electingNode) Status() NodeStatus {
	st := n.fakeNode.Status()
	n.calls++
	if n.calls < 3 {
		st.Quorum = cluster.QuorumUnknown
	}
	return st
}

func TestStaleRequestWaitsForAnElection(t *testing.T) {
	w := newWorld(t)
	for _, want := range []string{"", "true"} {
		w.handler.(*server).node = &electingNode{fakeNode: w.node}
		got := w.callStale("true", "", "GET /services")
		if got.Code != http.StatusOK || got.Header().Get(endpoint.StaleHeader) != want {
			t.Errorf("status %d, header %v; want the mark %q", got.Code, got.Header(), want)
		}
		w.node.loseLeader(cluster.QuorumLost)
	}
}
