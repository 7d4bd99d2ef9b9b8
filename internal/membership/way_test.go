package membership

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/network/underlay"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// idleDevice is a fake WireGuard device that does nothing. It is for test nodes that use loopback addresses
// as their WireGuard addresses.
type idleDevice struct{ nodenet.Device }

func (idleDevice) Set(context.Context, underlay.Config) error { return nil }

// behindWorker is a test cluster with a WireGuard network, in which outside machines can reach only a worker node.
type behindWorker struct {
	*testing.T
	state *store.Store
	root  *ca.Root
	door  string
}

func (c *behindWorker) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *behindWorker) put(o api.Object) {
	c.must(c.state.Update(c.Context(), func(tx *store.Tx) error { return tx.Put(o) }))
}

// issue adds a node whose certificate was issued at the given time.
func (c *behindWorker) issue(nodeID string, role ca.Role, at time.Time) *ca.Credentials {
	csr, key, err := ca.NewRequest()
	c.must(err)
	keyID, err := ca.RequestKeyID(csr)
	c.must(err)
	cert, err := c.root.Sign(csr, ca.Identity{NodeID: nodeID, Role: role, ClusterID: c.state.View().Cluster().ID}, time.Hour, at)
	c.must(err)
	creds, err := ca.NewCredentials(ca.Bundle{CAPEM: c.root.CertPEM(), CertPEM: cert, KeyPEM: secret.NewBytes(key)})
	c.must(err)
	c.put(&api.Node{Meta: api.Meta{ID: nodeID}, Role: swarm.NodeRoleWorker, Keys: []string{keyID}})
	return creds
}

func (c *behindWorker) outside(creds *ca.Credentials, port *cluster.Port, names []string, peers ...api.UnderlayPeer) *nodenet.Outside {
	n := nodenet.New(nodenet.Config{
		DataDir: c.TempDir(), NodeID: creds.Identity().NodeID, Names: names, Device: idleDevice{}, Log: zap.NewNop(),
		Joined:    nodenet.View{Underlay: testUnderlay, Addr: testUnderlay.Pool.Addr(), Peers: peers},
		KeepKey:   func(wgtypes.Key, func(wgtypes.Key)) error { return nil },
		Endpoints: func() ([]netip.AddrPort, error) { return nil, nil }, Started: func(context.Context) error { return nil },
	})
	c.must(n.Start(c.Context()))
	o := nodenet.NewOutside(n, nodenet.OutsideConfig{Port: port, Credentials: creds})
	o.Online(true)
	return o
}

// manager starts a manager, and returns its address.
func (c *behindWorker) manager(nodeID string, leads bool) string {
	m := &Manager{Managers: &Managers{Store: c.state}, cfg: ManagerConfig{Control: control.New(control.Config{Store: c.state, Log: zap.NewNop()}), Log: zap.NewNop()}}
	rules := rpc.ManagerRules(nil, c.state, rpc.NewClient(rpc.ClientConfig{Cluster: &cluster.Node{}}), func() bool { return leads })
	srv, err := rpc.NewServer(rules, []rpc.Endpoint{
		JoinCall.HandleScreened(m.AnswerJoin, clusterapi.JoinRequest.CheckVersion),
		ExpiredCall.Handle(m.AnswerExpired),
	}, zap.NewNop())
	c.must(err)
	return serveManager(c.T, c.issue(nodeID, ca.RoleManager, time.Now()), srv)
}

func newBehindWorker(t *testing.T) *behindWorker {
	c := &behindWorker{T: t}
	_, c.state = lostCluster(t, false)
	cl := api.Clone(c.state.View().Cluster())
	var err error
	c.root, err = ca.NewRoot(cl.ID, time.Now().Add(-48*time.Hour))
	c.must(err)
	key, err := c.root.KeyPEM()
	c.must(err)
	cl.Underlay, cl.RootCA = testUnderlay, api.RootCA{Cert: c.root.CertPEM(), Key: secret.NewBytes(key)}
	cl.JoinTokens.Worker = ca.Token{Digest: ca.Digest(c.root.Cert), Secret: ca.NewSecret()}.String()
	c.put(cl)

	leader := netip.MustParseAddrPort(c.manager("m1", true))
	creds := c.issue("door", ca.RoleWorker, time.Now())
	port := cluster.NewPort(cluster.PortConfig{Addr: "127.0.0.1:0", Credentials: creds})
	port.OfferUnderlay()
	door := c.outside(creds, port, nil, api.UnderlayPeer{NodeID: "m1", NodeUnderlay: api.NodeUnderlay{Addr: leader.Addr()}, Port: leader.Port(), Manager: true})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = port.Run(t.Context()) })
	running.Go(func() { _ = door.Run(t.Context()) })
	<-port.Ready()
	c.door = port.Addr().(*net.TCPAddr).String()
	return c
}

func (c *behindWorker) apply(addr string, features ...api.Feature) (*clusterapi.NodeCredentials, joinRoute, error) {
	text := c.state.View().Cluster().JoinTokens.Worker
	token, err := ca.ParseToken(text)
	c.must(err)
	csr, _, err := ca.NewRequest()
	c.must(err)
	return sendJoinRequest(c.Context(), nil, []string{addr}, token, clusterapi.JoinRequest{Token: secret.New(text), Request: csr, Addr: "192.0.2.9:2377", Features: features})
}

func TestJoinThroughAWorker(t *testing.T) {
	c := newBehindWorker(t)
	adm, by, err := c.apply(c.door, api.Features()...)
	if err != nil || adm.Underlay == nil || adm.Underlay.Underlay != testUnderlay || by.via.NodeID != "door" {
		t.Errorf("got %+v by %+v: %v", adm, by, err)
	}
	usual := serveManager(t, c.issue("w1", ca.RoleWorker, time.Now()), new(http.Server))
	if _, _, err := c.apply(usual, api.Features()...); err == nil || !strings.Contains(err.Error(), "node w1 is not a manager; join through a manager") {
		t.Errorf("through a worker without the network: %v", err)
	}
}

func TestFollowerRefusesTooOldNode(t *testing.T) {
	c := newBehindWorker(t)
	follower := c.manager("m2", false)
	for want, features := range map[string][]api.Feature{api.TooOld: api.FeaturesOf(api.OldestVersion - 1), "this manager is not the leader": api.Features()} {
		if _, _, err := c.apply(follower, features...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("features %v: %v", features, err)
		}
	}
}

func TestRenewExpiredOutside(t *testing.T) {
	c := newBehindWorker(t)
	away := c.outside(c.issue("away", ca.RoleWorker, time.Now().Add(-24*time.Hour)), nil, []string{c.door})
	csr, key, err := ca.NewRequest()
	c.must(err)
	bundle, err := RenewExpiredOutside(t.Context(), away, csr)
	c.must(err)
	bundle.KeyPEM = secret.NewBytes(key)
	c.must(away.Credentials.Replace(bundle))
	if time.Until(away.Credentials.Expiry()) < 0 {
		t.Errorf("the new certificate ended at %s", away.Credentials.Expiry())
	}
}
