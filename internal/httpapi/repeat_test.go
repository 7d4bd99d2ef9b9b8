package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// leaderChange is a store.Proposer that refuses one transaction, as a manager does that has lost its leadership.
type leaderChange struct {
	state   *store.Store
	commits int    // commits is the number of transactions that succeed before the refusal.
	during  func() // during runs at the refusal. It may be nil.
}

func (l *leaderChange) Apply(_ context.Context, data []byte) error {
	l.commits--
	if l.commits != -1 {
		return l.state.Apply(l.state.View().Index+1, data)
	}
	if l.during != nil {
		l.during()
	}
	return &cluster.NotLeaderError{}
}

// onLeaderAndFollower runs a test with a client of the leader, and again with a client of a follower.
func onLeaderAndFollower(t *testing.T, test func(t *testing.T, client *harness, leader *fakeNode)) {
	t.Run("leader", func(t *testing.T) {
		h := newIdleLeader(t)
		test(t, h, h.node)
	})
	t.Run("follower", func(t *testing.T) {
		lead := newIdleLeader(t)
		h := newHarness(t, noEngine)
		h.node.follow(t, lead)
		test(t, h, lead.node)
	})
}

// newIdleLeader returns a leader on which only requests write to the store.
func newIdleLeader(t *testing.T) *harness {
	h := newHarness(t, noEngine)
	if _, err := h.node.Init(t.Context(), api.InitRequest{}); err != nil {
		t.Fatal(err)
	}
	return h
}

func (n *fakeNode) follow(t *testing.T, lead *harness) {
	port := httptest.NewServer(Forwarded(lead.handler))
	t.Cleanup(port.Close)
	n.set(follower, nil)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leader = Proxy(http.DefaultTransport, port.URL)
}

func TestLeaderChangeBetweenWrites(t *testing.T) {
	large, err := json.Marshal(swarm.SecretSpec{Annotations: swarm.Annotations{Name: "large"}, Data: bytes.Repeat([]byte("x"), api.ChunkSize+1)})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name       string
		path, body string
		commits    int
		status     int
		want       string
	}{
		{"before the first write", endpoint.PruneNetworks.Path, "", 0, 200, "first"},
		{"after a write", endpoint.PruneNetworks.Path, "", 1, 503, "may have been applied in part"},
		{"after a chunk", "/secrets/create", string(large), 1, 201, `"ID"`},
		{"repeatable endpoint", endpoint.BeginHTTPMaintenance.PathTo("shop"), "{}", 1, 204, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			onLeaderAndFollower(t, func(t *testing.T, h *harness, leader *fakeNode) {
				for _, name := range []string{"first", "second"} {
					h.create(name, 0, fmt.Sprintf(`,"Labels":{%q:"shop","shoal.http":"%s.example.com","shoal.http.port":"80"}`, api.StackLabel, name))
					network := fmt.Sprintf(`{"Name":%q,"Driver":"overlay"}`, name)
					if status, _, body := h.call("POST", endpoint.CreateNetwork.Path, network); status != endpoint.CreateNetwork.Status {
						t.Fatalf("create a network: %d %s", status, body)
					}
				}
				change := &leaderChange{state: leader.store, commits: c.commits}
				leader.store.Connect(change)
				status, _, body := h.call("POST", c.path, c.body)
				if status != c.status || !strings.Contains(body, c.want) {
					t.Errorf("got %d %s, want %d %s", status, body, c.status, c.want)
				}
				if change.commits >= 0 {
					t.Error("the request ended before the leader change")
				}
			})
		})
	}
}

// TestUnlockKeyAcrossLeaderChange checks that the next leader activates the key that the client has read, and no other.
func TestUnlockKeyAcrossLeaderChange(t *testing.T) {
	for pendingOnNextLeader, wantActive := range map[string]string{"shown": "shown", "rotated-again": "old"} {
		t.Run(pendingOnNextLeader, func(t *testing.T) {
			onLeaderAndFollower(t, func(t *testing.T, h *harness, leader *fakeNode) {
				next := newIdleLeader(t)
				setPendingKey(t, leader.store, "shown")
				setPendingKey(t, next.node.store, pendingOnNextLeader)
				leader.store.Connect(&leaderChange{state: leader.store, during: func() { leader.follow(t, next) }})

				_, _, body := h.call("GET", "/swarm/unlockkey", "")
				if want := `{"UnlockKey":"shown","PreviousKeys":["old"]}` + "\n"; body != want {
					t.Errorf("the response is %q, want %q", body, want)
				}
				if active := next.node.store.View().Cluster().Lock.Key.Reveal(); active != wantActive {
					t.Errorf("the active key is %q, want %q", active, wantActive)
				}
			})
		})
	}
}

func setPendingKey(t *testing.T, state *store.Store, key string) {
	t.Helper()
	err := state.Update(t.Context(), func(tx *store.Tx) error {
		cl := tx.Cluster().CloneForSystemUpdate()
		cl.Lock = api.Lock{Epoch: 1, Key: secret.New("old"), Pending: secret.New(key)}
		return tx.Put(cl)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestBegunResponseIsNotRepeated(t *testing.T) {
	h := newIdleLeader(t)
	s := h.handler.(*server)
	s.leaderWait = 5 * leaderPollInterval
	s.routes = routeTable{bindRaw(endpoint.SubmitDeployment.Spec, func(w http.ResponseWriter, _ *request) error {
		if err := writeJSON(w, http.StatusOK, 1); err != nil {
			return err
		}
		return &cluster.NotLeaderError{}
	})}
	if _, _, body := h.call("POST", endpoint.SubmitDeployment.PathTo("shop"), ""); body != "1\n" {
		t.Errorf("the response is %q, want one value", body)
	}
}
