package clusterapi_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestUnderlayOfANewCluster(t *testing.T) {
	pool := netip.MustParsePrefix
	for want, asked := range map[string]api.Underlay{
		"":                                  {},
		"must be an IPv4 subnet from /8 to": {Pool: pool("198.19.0.0/30")},
		"--wireguard-pool fd00::/16: must":  {Pool: pool("fd00::/16")},
		"--wireguard-pool 127.1.0.0/16":     {Pool: pool("127.1.0.0/16")},
		"overlaps address pool 10.0.0.0/8":  {Pool: pool("10.200.0.0/16")},
		"--wireguard-port 4790: the data":   {Port: 4790},
	} {
		u, err := clusterapi.NewUnderlay(&asked)
		var first *clusterapi.InitialObjects
		if err == nil {
			first, err = clusterapi.Bootstrap(clusterapi.BootstrapConfig{Underlay: u, Endpoints: []netip.AddrPort{netip.MustParseAddrPort("10.56.0.7:2377")}})
		}
		if want != "" {
			controltest.WantError(t, err, errdefs.IsInvalidArgument, want)
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if u := first.Cluster.Underlay; u.Pool.String() != "198.19.0.0/17" || u.Port != 2378 || first.Node.Underlay.Addr.String() != "198.19.0.1" {
			t.Errorf("network %v, first node %v", u, first.Node.Underlay)
		}
		if got := first.Ingress.Subnets[0].Prefix.String(); got != "10.57.0.0/24" {
			t.Errorf("ingress has %s, next to the node's outer address", got)
		}
	}
}

// underlayWorld is a test cluster with a WireGuard network that has IP addresses for six nodes.
type underlayWorld struct{ *controltest.World }

func newUnderlayWorld(t *testing.T) underlayWorld {
	w := controltest.New(t)
	controltest.WithRoot(t, w.Control)
	cl := api.Clone(w.View().Cluster())
	cl.Underlay = api.Underlay{Pool: netip.MustParsePrefix("198.19.0.0/29"), Port: 2378}
	w.Put(cl)
	return underlayWorld{w}
}

func newKey(t testing.TB) string {
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		t.Fatal(err)
	}
	return key.PublicKey().String()
}

func (w underlayWorld) request(endpoints ...string) clusterapi.JoinRequest {
	csr, _ := controltest.CertificateRequest(w.T)
	a := &clusterapi.UnderlayJoin{UnderlayNode: clusterapi.UnderlayNode{Key: newKey(w.T)}, Port: 7000}
	for _, e := range endpoints {
		a.Endpoints = append(a.Endpoints, netip.MustParseAddrPort(e))
	}
	return clusterapi.JoinRequest{Token: secret.New(w.View().Cluster().JoinTokens.Worker), Request: csr, Addr: "[2001:db8::1]:7000", DataPath: "2001:db8::1", Features: api.Features(), Underlay: a}
}

func (w underlayWorld) admit(a clusterapi.JoinRequest) (*api.Node, *clusterapi.UnderlayAdmission) {
	w.T.Helper()
	adm, err := clusterapi.Admit(w.T.Context(), w.Control, a)
	if err != nil {
		w.T.Fatal(err)
	}
	n, _ := w.View().Nodes.Get(adm.NodeID)
	return n, adm.Underlay
}

func TestJoinUnderlay(t *testing.T) {
	w := newUnderlayWorld(t)
	nodes := w.View().Nodes.Len()
	unprepared := w.request()
	unprepared.Underlay = nil
	if n, offer := w.admit(unprepared); n != nil || offer.Port != 2378 || offer.Addr.IsValid() || w.View().Nodes.Len() != nodes {
		t.Errorf("a request without a key gets %+v, and makes node %v", offer, n)
	}

	a := w.request("192.168.1.2:7000", "127.0.0.1:7000", "198.19.0.5:7000", "192.168.1.2:7000")
	a.Token = secret.New(w.View().Cluster().JoinTokens.Manager)
	manager, _ := w.admit(a)
	if manager.Addr != "198.19.0.1:7000" || manager.DataPath != "198.19.0.1" || manager.WireGuard.Key != a.Underlay.Key || len(manager.Underlay.Endpoints) != 1 {
		t.Errorf("stored %+v", manager)
	}
	if shown, _ := clusterapi.Node(w.Control, manager.ID); shown.ManagerStatus.Addr != "192.168.1.2:7000" {
		t.Errorf("join commands show %s", shown.ManagerStatus.Addr)
	}
	_, err := clusterapi.Admit(t.Context(), w.Control, a)
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "is already used by node")

	w.admit(w.request())
	door, _ := w.admit(w.request("203.0.113.9:7000"))
	a = w.request()
	a.Underlay.Through = door.ID
	_, got := w.admit(a)
	if len(got.Peers) != 2 || slices.ContainsFunc(got.Peers, func(p api.UnderlayPeer) bool { return p.NodeID != door.ID && p.NodeID != manager.ID }) {
		t.Errorf("first peers: %+v", got.Peers)
	}

	if info := clusterapi.UnderlayInfo(w.Control); info.PublicAddr != "" {
		t.Errorf("no relay has a public address, but %s is shown", info.PublicAddr)
	}
	door = api.Clone(door)
	door.Spec.Labels, door.Status.State = map[string]string{api.RelayLabel: "true"}, swarm.NodeStateReady
	w.Put(door)
	if info := clusterapi.UnderlayInfo(w.Control); info.PublicAddr != "203.0.113.9:7000" {
		t.Errorf("public address: %q", info.PublicAddr)
	}
}

func TestUnderlayAddressesAreReusedLate(t *testing.T) {
	w := newUnderlayWorld(t)
	first, _ := w.admit(w.request())
	if err := clusterapi.RemoveNode(t.Context(), w.Control, first.ID, true); err != nil {
		t.Fatal(err)
	}
	var got []string
	for range 6 {
		n, _ := w.admit(w.request())
		got = append(got, strings.TrimPrefix(n.DataPath, "198.19.0."))
	}
	if strings.Join(got, " ") != "2 3 4 5 6 1" {
		t.Errorf("addresses: %v", got)
	}
	_, err := clusterapi.Admit(t.Context(), w.Control, w.request())
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "all IP addresses of the WireGuard pool 198.19.0.0/29 are in use")
}

func TestRegisterAndLeave(t *testing.T) {
	w := newUnderlayWorld(t)
	n, _ := w.admit(w.request())
	other, _ := w.admit(w.request())
	register := func(id, key string) error {
		return clusterapi.RegisterNode(t.Context(), w.Control, id, clusterapi.UnderlayNode{Key: key})
	}
	if err := register(n.ID, n.WireGuard.Key); err != nil {
		t.Fatal(err)
	}
	if now, _ := w.View().Nodes.Get(n.ID); now.Version != n.Version {
		t.Error("a registration without news changed the node")
	}
	controltest.WantError(t, register(n.ID, other.WireGuard.Key), errdefs.IsInvalidArgument, "is already used by node")
	controltest.WantError(t, register(n.ID, "x"), errdefs.IsInvalidArgument, `"x" is not a valid WireGuard key`)
	controltest.WantError(t, register("removed", newKey(t)), errdefs.IsPermissionDenied, "node removed is not in")
	key := newKey(t)
	if err := register(n.ID, key); err != nil {
		t.Fatal(err)
	}
	if err := clusterapi.LeaveNode(t.Context(), w.Control, n.ID); err != nil {
		t.Fatal(err)
	}
	if now, _ := w.View().Nodes.Get(n.ID); now.WireGuard.Key != key {
		t.Errorf("the answer to a node that leaves cannot reach it: it has %+v", now.WireGuard)
	}
}
