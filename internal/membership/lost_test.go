package membership

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

func TestFindLeader(t *testing.T) {
	names := func(id string) reply { return reply{true, swarm.Peer{NodeID: id, Addr: id}} }
	none := reply{answered: true} // This is the reply of a manager that has no quorum or has been replaced.
	for name, c := range map[string]struct {
		replies map[string]reply // Managers that are not in this map do not answer.
		want    string
	}{
		"all are lost":                           {nil, ""},
		"one leads":                              {map[string]reply{"m1": names("m1"), "m2": names("m1")}, "m1"},
		"no quorum":                              {map[string]reply{"m2": none}, ""},
		"the leader joined after the backup":     {map[string]reply{"m2": names("m4"), "m4": names("m4")}, "m4"},
		"only other managers reach the leader":   {map[string]reply{"m2": names("m4")}, "m4"},
		"a replaced leader with a follower":      {map[string]reply{"m1": none, "m2": names("m1")}, ""},
		"a replaced leader that is not in there": {map[string]reply{"m2": names("m4"), "m4": none}, ""},
		"the leader changes":                     {map[string]reply{"m1": names("m4"), "m2": names("m1"), "m4": names("m4")}, "m4"},
	} {
		got := findLeader([]string{"m1", "m2", "m3"}, func(addr string) reply { return c.replies[addr] })
		if got.NodeID != c.want {
			t.Errorf("%s: %q leads, want %q", name, got.NodeID, c.want)
		}
	}
}

// TestAskWhoLeads asks managers over real connections to their cluster ports which manager is the leader.
func TestAskWhoLeads(t *testing.T) {
	id, state := lostCluster(t, false)
	bundle, err := newLife(t.TempDir()).certify(t.Context(), &id, state)
	if err != nil {
		t.Fatal(err)
	}
	creds, err := ca.NewCredentials(bundle)
	if err != nil {
		t.Fatal(err)
	}
	_, foreign := newManager(t)
	token := state.View().Cluster().JoinTokens.Manager
	rotated := ca.Token{Digest: strings.Split(token, "-")[2], Secret: ca.NewSecret()}.String()

	var leads atomic.Bool
	leads.Store(true)
	addr := serveManager(t, creds, tokenServer(t, state, leads.Load))
	ask := func(addr, token string, creds *ca.Credentials) reply {
		t.Helper()
		return askWhoLeads(t.Context(), cluster.NewPort(cluster.PortConfig{Credentials: creds}), addr, token)
	}
	itself := reply{true, swarm.Peer{NodeID: id.NodeID, Addr: addr}}
	if got := ask(addr, token, creds); got != itself {
		t.Errorf("a leader: %+v", got)
	}
	if got := ask(addr, rotated, creds); got != itself {
		t.Errorf("a leader, after its tokens were rotated: %+v", got)
	}
	if got := ask(addr, token, foreign); got != (reply{}) {
		t.Errorf("a manager of another cluster: %+v", got)
	}

	// Set the manager's address in the cluster state to the local test server.
	err = state.Update(t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id.NodeID)
		n = api.Clone(n)
		n.Addr = addr
		return tx.Put(n)
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := checkLost(t.Context(), nil, id, bundle, state.View()); err != nil {
		t.Errorf("a machine asked itself: %v", err)
	}

	leads.Store(false)
	if got := ask(addr, token, creds); got != (reply{answered: true}) {
		t.Errorf("a manager that does not know of any leader: %+v", got)
	}
	follower := serveManager(t, creds, &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(session.LeaderHeader, "m4 192.0.2.4:2377")
		w.WriteHeader(http.StatusServiceUnavailable)
	})})
	if got := ask(follower, token, creds); got != (reply{true, swarm.Peer{NodeID: "m4", Addr: "192.0.2.4:2377"}}) {
		t.Errorf("a follower: %+v", got)
	}
}

// serveManager serves a manager's node-to-node HTTP API on a loopback port, and returns the address.
func serveManager(t *testing.T, creds *ca.Credentials, srv *http.Server) (addr string) {
	port := cluster.NewPort(cluster.PortConfig{Addr: "127.0.0.1:0", Credentials: creds})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- port.Run(ctx) }()
	go func() { _ = srv.Serve(port.Listener(cluster.ProtocolHTTP)) }()
	t.Cleanup(func() {
		cancel()
		_ = srv.Close()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	select {
	case <-port.Ready():
	case err := <-ended:
		t.Fatal(err)
	}
	return port.Addr().String()
}

// tokenServer returns an HTTP server that handles join token requests like a manager.
func tokenServer(t *testing.T, state *store.Store, leads func() bool) *http.Server {
	m := &Manager{cfg: ManagerConfig{Control: control.New(control.Config{Store: state, Log: zap.NewNop()})}}
	rules := rpc.ManagerRules(nil, state, rpc.NewClient(rpc.ClientConfig{Cluster: &cluster.Node{}}), leads)
	srv, err := rpc.NewServer(rules, []rpc.Endpoint{TokenCall.Handle(m.AnswerToken)}, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	return srv
}
