package rpc

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// gossiped is a fake gossip layer that maps node IDs to addresses.
type gossiped map[string]string

func (g gossiped) Addr(nodeID string) (string, bool) { addr, ok := g[nodeID]; return addr, ok }

// TestToldAddressFails checks that the address that a manager announces for itself takes precedence over
// addresses from gossip and other managers, until a connection to that address fails.
func TestToldAddressFails(t *testing.T) {
	dead, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer dead.Close()
	go func() {
		for {
			conn, err := dead.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()

	const before, others = "192.0.2.1:2377", "192.0.2.2:2377"
	for name, tt := range map[string]struct {
		hosts gossiped
		want  string
	}{
		"other managers": {nil, others},
		"gossip":         {gossiped{"m": "192.0.2.3:2377"}, "192.0.2.3:2377"},
	} {
		list := NewManagers([]swarm.Peer{{NodeID: "m", Addr: before}})
		port := cluster.NewPort(cluster.PortConfig{Credentials: worker(t)})
		c := NewClient(ClientConfig{Cluster: &cluster.Node{Port: port}, Managers: list, Hosts: tt.hosts})
		list.Announced("m", dead.Addr().String())
		list.Moved("m", others)
		transport, base, err := c.LeaderTransport(t.Context())
		if err != nil || base != "https://"+dead.Addr().String() {
			t.Fatalf("%s: asks %s first, %v", name, base, err)
		}
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, base, nil)
		if resp, err := transport.RoundTrip(r); err == nil {
			_ = resp.Body.Close()
			t.Fatalf("%s: an answer", name)
		}
		if _, base, err = c.LeaderTransport(t.Context()); err != nil || base != "https://"+tt.want {
			t.Errorf("%s: asks %s then, want %s; %v", name, base, tt.want, err)
		}
	}
}

// TestOnlyManagerOfTheList checks that a manager known only from its own announcement stays in the manager
// list after a failed connection.
func TestOnlyManagerOfTheList(t *testing.T) {
	const addr = "192.0.2.1:2377"
	list := NewManagers(nil)
	list.Announced("m", addr)
	list.failed("m", addr)
	if got, ok := list.Addr("m"); !ok || got != addr {
		t.Errorf("%q, %v", got, ok)
	}
}

// worker returns the TLS credentials of a test worker node.
func worker(t *testing.T) *ca.Credentials {
	t.Helper()
	root, err := ca.NewRoot("c1", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	csr, key, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := root.Sign(csr, ca.Identity{NodeID: "w", Role: ca.RoleWorker, ClusterID: "c1"}, time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	creds, err := ca.NewCredentials(ca.Bundle{CAPEM: root.CertPEM(), CertPEM: cert, KeyPEM: secret.NewBytes(key)})
	if err != nil {
		t.Fatal(err)
	}
	return creds
}

func TestFormerManagers(t *testing.T) {
	list := NewManagers([]swarm.Peer{{NodeID: "m1"}, {NodeID: "m2"}}).WithFormer([]string{"m0"})
	formerAfter := func(managerID string) []string {
		list.Update(&api.Node{}, map[string]api.Peer{managerID: {Manager: true}, "worker": {}})
		return list.Former()
	}
	if got, want := formerAfter("m2"), []string{"m0", "m1"}; !slices.Equal(got, want) {
		t.Errorf("after a demotion, the former managers are %v, want %v", got, want)
	}
	list.Moved("m0", "192.0.2.1:2377")
	if got, want := formerAfter("m1"), []string{"m0", "m2"}; !slices.Equal(got, want) {
		t.Errorf("after another promotion, the former managers are %v, want %v", got, want)
	}
	for i := range 2 * maxFormer {
		formerAfter(fmt.Sprint("n", i))
	}
	if got := formerAfter("last"); len(got) != maxFormer || got[0] != fmt.Sprint("n", maxFormer) {
		t.Errorf("the former managers are %v, want the newest %d", got, maxFormer)
	}
}
