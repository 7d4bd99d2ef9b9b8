//go:build linux

package daemon

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/events"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// FuzzStranger sends arbitrary data without a client certificate to the endpoints that accept unauthenticated
// requests. No request may create a node without the join token.
func FuzzStranger(f *testing.F) {
	root, err := ca.NewRoot("c1", time.Now())
	if err != nil {
		f.Fatal(err)
	}
	rootKey, err := root.KeyPEM()
	if err != nil {
		f.Fatal(err)
	}
	token := func() string { return ca.Token{Digest: ca.Digest(root.Cert), Secret: ca.NewSecret()}.String() }
	p := &peers{managers: rpc.NewManagers(nil), hosts: gossip.New(gossip.Config{NodeID: "m1", ClusterID: "c1"}), store: store.New()}
	p.node = &cluster.Node{Raft: cluster.NewRaft(cluster.RaftConfig{Key: seal.NewKey(seal.Owner{ClusterID: "c1", NodeID: "m1"})})}
	p.client = rpc.NewClient(rpc.ClientConfig{Self: swarm.Peer{NodeID: "m1"}, Cluster: p.node, Managers: p.managers, Hosts: p.hosts, Resolve: rpc.Resolver(p.hosts, p.store, p.managers)})
	plan := membership.Plan{Record: membership.NewRecord(f.TempDir(), membership.Identity{NodeID: "m1", ClusterID: "c1"})}
	m := newManager(hostPlatform(zap.NewNop()), plan, p, rpc.Identify, events.NewHub(), metrics.New("test", nil), zap.NewNop())
	err = m.store.Update(context.Background(), func(tx *store.Tx) error {
		return tx.Put(&api.Cluster{
			Meta: api.Meta{ID: "c1"}, RootCA: api.RootCA{Cert: root.CertPEM(), Key: secret.NewBytes(rootKey)},
			JoinTokens: swarm.JoinTokens{Manager: token(), Worker: token()},
		})
	})
	if err != nil {
		f.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.Cleanup(cancel)
	go func() { _ = m.Serve(ctx) }()
	waitFor(f, "it leads", m.Leading)
	srv, err := rpc.NewServer(m.rules, allEndpoints(m), zap.NewNop())
	if err != nil {
		f.Fatal(err)
	}
	csr, _, err := ca.NewRequest()
	if err != nil {
		f.Fatal(err)
	}
	good, err := json.Marshal(clusterapi.JoinRequest{Token: secret.New(token()), Request: csr, Features: api.Features(), Addr: "10.0.0.2:2377", Availability: swarm.NodeAvailabilityActive})
	if err != nil {
		f.Fatal(err)
	}
	proof, err := json.Marshal(ca.Proof{Chain: root.CertPEM(), Request: csr, Signature: []byte("x")})
	if err != nil {
		f.Fatal(err)
	}
	f.Add("POST", membership.JoinCall.Path, good)
	f.Add("POST", membership.ExpiredCall.Path, proof)
	f.Add("POST", membership.JoinCall.Path, []byte(`{"Token":"SWMTKN-1--","Addr":"[::1]:0"}`))
	f.Add("GET", rpc.PathAPI+"/../join", []byte{})
	f.Add("POST", membership.LeaveCall.Path, []byte("null"))
	f.Fuzz(func(t *testing.T, method, path string, body []byte) {
		r, err := http.NewRequest(method, "https://cluster", bytes.NewReader(body))
		if err != nil {
			return
		}
		r.URL.Path, r.TLS = path, &tls.ConnectionState{}
		w := httptest.NewRecorder()
		srv.Handler.ServeHTTP(w, r.WithContext(srv.ConnContext(context.Background(), nil)))
		if w.Code < 300 {
			t.Errorf("%s %s: %d %s", method, path, w.Code, w.Body)
		}
		for n := range m.store.View().Nodes.All() {
			t.Fatalf("%s became a node", n.ID)
		}
	})
}
