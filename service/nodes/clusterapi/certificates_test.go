package clusterapi_test

import (
	"crypto/tls"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// proven connects a node to a manager and creates the node's proof of key ownership for that connection. It
// returns the manager's side of the TLS connection, and the proof.
func proven(t testing.TB, node, manager *ca.Credentials, csr []byte) (*tls.ConnectionState, *ca.Proof) {
	t.Helper()
	a, b := net.Pipe()
	server, client := tls.Server(a, manager.ServerConfig("h2")), tls.Client(b, node.NoCertConfig("h2", ca.Peer{}))
	done := make(chan error, 1)
	go func() { done <- server.HandshakeContext(t.Context()) }()
	if err := client.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	here, there := client.ConnectionState(), server.ConnectionState()
	proof, err := node.Prove(&here, csr)
	if err != nil {
		t.Fatal(err)
	}
	_ = a.Close()
	_ = b.Close()
	return &there, proof
}

// TestASleeperComesBack checks that a node whose certificate has expired gets a new certificate. The test
// uses a fake clock to simulate several days.
func TestASleeperComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := controltest.New(t)
		root := controltest.WithRoot(t, w.Control)
		ctx := t.Context()
		spec := w.View().Cluster().Spec
		spec.CAConfig.NodeCertExpiry = 24 * time.Hour
		if err := clusterapi.Update(ctx, w.Control, w.View().Cluster().Version, spec, swarm.UpdateFlags{}); err != nil {
			t.Fatal(err)
		}
		// The certificate of the manager that the node connects to never expires in
		// this test.
		csr, key := controltest.CertificateRequest(t)
		cert, err := root.Sign(csr, ca.Identity{NodeID: "node1", Role: ca.RoleManager, ClusterID: "cluster"}, 1000*24*time.Hour, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		manager, err := ca.NewCredentials(ca.Bundle{CAPEM: root.CertPEM(), CertPEM: cert, KeyPEM: secret.NewBytes(key)})
		if err != nil {
			t.Fatal(err)
		}
		take := func(adm *clusterapi.NodeCredentials, key []byte) *ca.Credentials {
			t.Helper()
			creds, err := ca.NewCredentials(ca.Bundle{CAPEM: adm.Roots, CertPEM: adm.Cert, KeyPEM: secret.NewBytes(key)})
			if err != nil {
				t.Fatal(err)
			}
			return creds
		}
		csr, key = controltest.CertificateRequest(t)
		adm, err := clusterapi.Admit(ctx, w.Control, clusterapi.JoinRequest{Token: secret.New(w.View().Cluster().JoinTokens.Worker), Request: csr, Features: api.Features(), Addr: "10.0.0.2:2377"})
		if err != nil {
			t.Fatal(err)
		}
		first := take(adm, key)
		w.Members = fakeRaft{} // A raft mock is needed because a certificate records the raft log index at the time of issue.
		renew := func(node *ca.Credentials) (*ca.Credentials, error) {
			csr, key := controltest.CertificateRequest(t)
			cs, proof := proven(t, node, manager, csr)
			adm, err := clusterapi.RenewExpired(ctx, w.Control, cs, proof)
			if err != nil {
				return nil, err
			}
			return take(adm, key), nil
		}

		_, err = renew(first)
		controltest.WantError(t, err, errdefs.IsFailedPrecondition, "is valid until")
		time.Sleep(3 * 24 * time.Hour) // This sleep only advances the fake clock.
		second, err := renew(first)
		if err != nil || second.Expired(time.Now()) || second.Identity() != (ca.Identity{NodeID: first.Identity().NodeID, Role: ca.RoleWorker, ClusterID: "cluster", Since: 7}) {
			t.Fatalf("%+v, %v", second.Identity(), err)
		}
		// The manager's response may have been lost, so the node can renew once more with the same old key.
		third, err := renew(first)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * 24 * time.Hour)
		_, err = renew(second)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "has been replaced, and its key")
		fourth, err := renew(third)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * 24 * time.Hour)
		_, err = renew(first)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "has been replaced, and its key")

		if err := w.Store.Update(ctx, func(tx *store.Tx) error { return tx.Delete(api.KindNode, adm.NodeID) }); err != nil {
			t.Fatal(err)
		}
		_, err = renew(fourth)
		controltest.WantError(t, err, errdefs.IsPermissionDenied, "was removed from the cluster")
	})
}

func TestRenewal(t *testing.T) {
	w := controltest.New(t)
	controltest.WithRoot(t, w.Control)
	ctx := t.Context()
	csr, _ := controltest.CertificateRequest(t)
	adm, err := clusterapi.Admit(ctx, w.Control, clusterapi.JoinRequest{Token: secret.New(w.View().Cluster().JoinTokens.Worker), Request: csr, Features: api.Features(), Addr: "10.0.0.2:2377"})
	if err != nil {
		t.Fatal(err)
	}
	joined, _ := w.View().Nodes.Get(adm.NodeID)
	if len(joined.Keys) != 1 {
		t.Fatalf("keys %v", joined.Keys)
	}
	promoted := api.Clone(joined)
	promoted.Spec.Role = swarm.NodeRoleManager
	w.Put(promoted)
	csr, _ = controltest.CertificateRequest(t)
	next, err := clusterapi.Renew(ctx, w.Control, adm.NodeID, joined.Keys[0], csr)
	if err != nil || next.Role != swarm.NodeRoleManager || string(next.Roots) != string(w.View().Cluster().RootCA.Cert) {
		t.Fatalf("%+v, %v", next, err)
	}
	if n, _ := w.View().Nodes.Get(adm.NodeID); n.Role != swarm.NodeRoleManager || len(n.Keys) != 2 || n.Keys[0] != joined.Keys[0] {
		t.Fatalf("%+v", n)
	}
	_, err = clusterapi.Renew(ctx, w.Control, "stranger", "k", csr)
	controltest.WantError(t, err, errdefs.IsPermissionDenied, "was removed from the cluster")
	_, err = clusterapi.Renew(ctx, w.Control, adm.NodeID, "k", []byte("nonsense"))
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "expected exactly one PEM certificate request")
}

// TestTunnelsMatch checks that a join request is rejected if the tunnels of the other nodes cannot reach the
// new node, and that the error says how to fix the problem.
func TestTunnelsMatch(t *testing.T) {
	w := controltest.New(t)
	controltest.WithRoot(t, w.Control)
	for n := range w.View().Nodes.All() {
		if err := w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindNode, n.ID) }); err != nil {
			t.Fatal(err)
		}
	}
	founder := &api.Node{Meta: api.Meta{ID: "first"}, DataPath: "fd00::1"}
	founder.Description.Hostname = "h1"
	w.Put(founder)
	csr, _ := controltest.CertificateRequest(t)
	join := clusterapi.JoinRequest{Token: secret.New(w.View().Cluster().JoinTokens.Worker), Request: csr, Features: api.Features(), Addr: "[fd00::2]:2377", DataPath: "10.0.0.2"}
	_, err := clusterapi.Admit(t.Context(), w.Control, join)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "only IPv4: give this machine an IPv6 address on the interface that has 10.0.0.2")
	founder = api.Clone(founder)
	current := join
	founder.Status.State, current.ListensOnOne = swarm.NodeStateDown, true
	w.Put(founder)
	_, err = clusterapi.Admit(t.Context(), w.Control, current)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, `only IPv4: leave out --listen-addr, or use 0.0.0.0; if node h1 is permanently gone, run "shoal node rm h1"`)
	founder = api.Clone(founder)
	founder.DataPath = "127.0.0.1"
	w.Put(founder)
	_, err = clusterapi.Admit(t.Context(), w.Control, join)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "node h1 uses the loopback address 127.0.0.1, which other hosts cannot reach")
	founder = api.Clone(founder)
	founder.DataPath = "10.0.0.1"
	w.Put(founder)
	six := join
	six.Addr, six.DataPath = "[fd00::3]:2377", "fd00::3"
	_, err = clusterapi.Admit(t.Context(), w.Control, six)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "this machine has only IPv6 (fd00::3), and node h1 has only IPv4 (10.0.0.1): that node needs an IPv6 address")
	join.Second.DataPath = netip.MustParseAddr("fd00::2")
	if _, err := clusterapi.Admit(t.Context(), w.Control, join); err != nil {
		t.Error(err)
	}
	founder = api.Clone(founder)
	founder.Role, founder.Addr = swarm.NodeRoleManager, "10.0.0.1:2377"
	founder.Second = api.Second{Addr: netip.MustParseAddrPort("[fd00::1]:2377"), DataPath: netip.MustParseAddr("fd00::1")}
	w.Put(founder)
	if adm, err := clusterapi.Admit(t.Context(), w.Control, six); err != nil || adm.Managers[0].Addr != "[fd00::1]:2377" {
		t.Errorf("among nodes with both versions: %+v, %v", adm, err)
	}
}

// TestDataPathOfAnother covers a joining machine that specifies the data path address of an existing node.
// The join is rejected only if the address cannot belong to the joining machine.
func TestDataPathOfAnother(t *testing.T) {
	for name, c := range map[string]struct {
		addr    string
		lacks   bool
		member  swarm.NodeState
		refused bool
	}{
		"by mistake":               {"10.9.0.5:2377", true, swarm.NodeStateReady, true},
		"at another site":          {"10.9.0.5:2377", false, swarm.NodeStateReady, false},
		"reinstalled behind NAT":   {"10.9.0.2:2377", true, swarm.NodeStateReady, false},
		"behind the same NAT":      {"192.0.2.2:2378", true, swarm.NodeStateReady, false},
		"in the place of one lost": {"10.9.0.5:2377", true, swarm.NodeStateDown, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			controltest.WithRoot(t, w.Control)
			if err := setWireGuardLabel(w, "false"); err != nil { // The shared address is public.
				t.Fatal(err)
			}
			member := &api.Node{Meta: api.Meta{ID: "second"}, Addr: "10.9.0.2:2377", DataPath: "192.0.2.2"}
			member.Description.Hostname, member.Status.State = "h2", c.member
			w.Put(member)
			csr, _ := controltest.CertificateRequest(t)
			_, err := clusterapi.Admit(t.Context(), w.Control, clusterapi.JoinRequest{
				Token: secret.New(w.View().Cluster().JoinTokens.Worker), Request: csr, Features: api.Features(), Addr: c.addr, DataPath: member.DataPath, LacksDataPath: c.lacks,
			})
			if c.refused {
				controltest.WantError(t, err, errdefs.IsFailedPrecondition, "--data-path-addr 192.0.2.2 is the address of node h2")
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}
