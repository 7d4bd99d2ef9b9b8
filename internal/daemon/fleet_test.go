//go:build linux

package daemon

import (
	"context"
	"fmt"
	"sync"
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
)

// fleet is a set of test managers that use real network ports and real raft, but no container engines.
type fleet struct {
	t    *testing.T
	root *ca.Root
	dir  string

	since uint64 // raft log index to record in the next certificates that are issued

	mu    sync.Mutex
	addrs map[string]string
}

// ship is one manager of a test cluster.
type ship struct {
	*manager
	id   string
	node *cluster.Node
	port *cluster.Port
	key  *seal.Key
	stop func()
}

func newRoot(t *testing.T) *ca.Root {
	t.Helper()
	root, err := ca.NewRoot("c1", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func newFleet(t *testing.T) *fleet {
	root, err := ca.NewRoot("c1", time.Now().Add(-400*24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	return &fleet{t: t, root: root, dir: t.TempDir(), addrs: map[string]string{}}
}

func (f *fleet) context() context.Context {
	ctx, cancel := context.WithTimeout(f.t.Context(), 60*time.Second)
	f.t.Cleanup(cancel)
	return ctx
}

// issue issues a node certificate signed by the given root CA. A root other than the cluster's yields a
// certificate that the cluster does not trust.
func issue(t testing.TB, root *ca.Root, nodeID string, role ca.Role, at time.Time) *ca.Credentials {
	t.Helper()
	return issueSince(t, root, nodeID, role, at, 0)
}

// issueSince issues a node certificate that records since as the raft log index at the time of issue.
func issueSince(t testing.TB, root *ca.Root, nodeID string, role ca.Role, at time.Time, since uint64) *ca.Credentials {
	t.Helper()
	csr, key, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := root.Sign(csr, ca.Identity{NodeID: nodeID, Role: role, ClusterID: "c1", Since: since}, ca.DefaultNodeValidity, at)
	if err != nil {
		t.Fatal(err)
	}
	creds, err := ca.NewCredentials(ca.Bundle{CAPEM: root.CertPEM(), CertPEM: cert, KeyPEM: secret.NewBytes(key)})
	if err != nil {
		t.Fatal(err)
	}
	return creds
}

func (f *fleet) resolve(id string) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if addr, ok := f.addrs[id]; ok {
		return addr, nil
	}
	return "", fmt.Errorf("no address for %s", id)
}

// start runs a manager whose endpoints have their real access rules. The caller provides the handlers.
func (f *fleet) start(id string, how cluster.Start, endpoints func(*manager) []rpc.Endpoint) *ship {
	f.t.Helper()
	return f.run(id, how, seal.NewKey(seal.Owner{ClusterID: "c1", NodeID: id}), endpoints)
}

// again restarts a manager that was stopped.
func (f *fleet) again(s *ship) *ship {
	f.t.Helper()
	return f.run(s.id, cluster.Restart, s.key, probes)
}

func (f *fleet) run(id string, how cluster.Start, key *seal.Key, endpoints func(*manager) []rpc.Endpoint) *ship {
	f.t.Helper()
	p := &peers{managers: rpc.NewManagers(nil), hosts: gossip.New(gossip.Config{NodeID: id, ClusterID: "c1"}), store: store.New()}
	p.node = cluster.NewNode(cluster.NodeConfig{
		DataDir: f.dir + "/" + id, Credentials: issueSince(f.t, f.root, id, ca.RoleManager, time.Now(), f.since),
		Key: key, ListenAddr: "127.0.0.1:0", Start: how,
		Machine: p.store, Nodes: p.store, Resolve: f.resolve,
	})
	p.store.Connect(p.node.Raft)
	p.client = rpc.NewClient(rpc.ClientConfig{Self: swarm.Peer{NodeID: id}, Cluster: p.node, Managers: p.managers, Hosts: p.hosts, Resolve: f.resolve})
	plan := membership.Plan{Record: membership.NewRecord(f.dir, membership.Identity{NodeID: id, ClusterID: "c1"})}
	m, node := newManager(hostPlatform(zap.NewNop()), plan, p, rpc.Identify, events.NewHub(), metrics.New("test", nil), zap.NewNop()), p.node
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	failed := make(chan error, 1)
	running.Go(func() { failed <- node.Run(ctx) })
	running.Go(func() {
		_ = node.Raft.RunAsLeader(ctx, func(ctx context.Context) error { return m.Serve(ctx) })
	})
	running.Go(func() { _ = rpc.Serve(ctx, node.Port, m.rules, endpoints(m), zap.NewNop()) })
	stop := sync.OnceFunc(func() {
		cancel()
		running.Wait()
	})
	f.t.Cleanup(stop)
	select {
	case <-node.Raft.Ready():
	case err := <-failed:
		f.t.Fatal(err)
	}
	f.mu.Lock()
	f.addrs[id] = node.Port.Addr().String()
	f.mu.Unlock()
	return &ship{m, id, node, node.Port, key, stop}
}

// put writes objects to the cluster store. The manager must be the leader.
func (s *ship) put(t testing.TB, ctx context.Context, objects ...api.Object) {
	t.Helper()
	err := s.store.Update(ctx, func(tx *store.Tx) error {
		for _, o := range objects {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// asRole returns a node object with the given role.
func (f *fleet) asRole(id string, role swarm.NodeRole) *api.Node {
	addr, _ := f.resolve(id)
	return &api.Node{Meta: api.Meta{ID: id}, Spec: swarm.NodeSpec{Role: role}, Role: role, Addr: addr}
}

func waitFor(t testing.TB, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	end := time.After(60 * time.Second)
	for !ok() {
		select {
		case <-tick.C:
		case <-end:
			t.Fatalf("it did not happen that %s", what)
		}
	}
}

func (s *ship) role(id string) swarm.NodeRole {
	n, ok := s.store.View().Nodes.Get(id)
	if !ok {
		return ""
	}
	return n.Role
}
