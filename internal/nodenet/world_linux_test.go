package nodenet

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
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
	"github.com/shoal-cluster/shoal/network/underlay"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// device is a fake WireGuard Device that does not run a process.
type device struct {
	config    atomic.Pointer[underlay.Config]
	sets      atomic.Int32
	dying     atomic.Bool // If dying is set, the next call of Set fails as if it had reached a process that is exiting.
	carried   atomic.Int32
	unreached chan []netip.Addr
	crash     chan struct{}
}

func (d *device) Set(_ context.Context, c underlay.Config) error {
	if d.dying.Swap(false) {
		return errors.New("connection reset")
	}
	d.config.Store(&c)
	d.sets.Add(1)
	return nil
}

func (d *device) Watch(ctx context.Context, unreached func([]netip.Addr)) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-d.crash:
			d.dying.Store(true)
			return errors.New("crashed")
		case relays := <-d.unreached:
			unreached(relays)
		}
	}
}

func (d *device) Carry(_ context.Context, _ netip.Addr, conn net.Conn) error {
	d.carried.Add(1)
	defer d.carried.Add(-1)
	_, err := io.Copy(io.Discard, conn)
	return err
}

func (d *device) Remove() error { return nil }

// accepts reports whether the WireGuard device is configured with a node's current public key.
func (d *device) accepts(n *node) bool {
	c := d.config.Load()
	return c != nil && slices.ContainsFunc(c.Peers, func(p underlay.Peer) bool { return slices.Contains(p.Keys, n.key()) })
}

// world is a test cluster whose nodes listen on real ports. The nodes use loopback addresses as their
// WireGuard addresses.
type world struct {
	*testing.T
	root   *ca.Root
	nodes  []*node
	leader atomic.Pointer[node]
	stored sync.Map // stored maps node IDs to the WireGuard keys that were reported to the leader.
}

type node struct {
	*Outside
	device *device
	self   api.UnderlayPeer
	moved  atomic.Value // moved holds the leader to which this node was redirected.
}

func (n *node) key() wgtypes.Key { return n.device.config.Load().Private.PublicKey() }
func (n *node) addr() string     { return n.self.Inside().String() }

var loopback = api.Underlay{Pool: netip.MustParsePrefix("127.0.0.0/24"), Port: 2378}

func newWorld(t *testing.T) *world {
	root, err := ca.NewRoot("c1", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return &world{T: t, root: root}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) until(what string, ok func() bool) {
	w.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			w.Fatalf("never: %s", what)
		}
	}
}

// run runs a function until the test ends.
func (w *world) run(f func(context.Context) error) {
	var done sync.WaitGroup
	done.Go(func() { _ = f(w.Context()) })
	w.Cleanup(done.Wait)
}

func (w *world) network(dir, id string, joined View, names ...string) (*Network, *device) {
	d := &device{unreached: make(chan []netip.Addr), crash: make(chan struct{})}
	n := New(Config{
		DataDir: dir, NodeID: id, Joined: joined, Names: names, Device: d, Log: zap.NewNop(),
		KeepKey: func(saved wgtypes.Key, keep func(wgtypes.Key)) (err error) {
			if saved == (wgtypes.Key{}) {
				saved, err = wgtypes.GeneratePrivateKey()
			}
			keep(saved)
			return err
		},
		Endpoints: func() ([]netip.AddrPort, error) { return nil, nil },
		Started:   func(context.Context) error { return nil },
	})
	w.must(n.Start(w.Context()))
	return n, d
}

// start starts a node that knows no peers. The node is a manager if its ID begins with "m".
func (w *world) start(id string, names ...string) *node {
	n := &node{self: peer(id, 0)}
	n.self.Addr = netip.AddrFrom4([4]byte{127, 0, 0, byte(len(w.nodes) + 1)})
	role := ca.RoleWorker
	if n.self.Manager {
		role = ca.RoleManager
	}
	csr, key, err := ca.NewRequest()
	w.must(err)
	cert, err := w.root.Sign(csr, ca.Identity{NodeID: id, Role: role, ClusterID: "c1"}, time.Hour, time.Now())
	w.must(err)
	creds, err := ca.NewCredentials(ca.Bundle{CAPEM: w.root.CertPEM(), CertPEM: cert, KeyPEM: secret.NewBytes(key)})
	w.must(err)
	port := cluster.NewPort(cluster.PortConfig{Addr: n.self.Addr.String() + ":0", Credentials: creds})
	port.OfferUnderlay()
	w.run(port.Run)
	<-port.Ready()
	n.self.Port = uint16(port.Addr().(*net.TCPAddr).Port)
	var network *Network
	network, n.device = w.network(w.TempDir(), id, View{Underlay: loopback, Addr: n.self.Addr}, names...)
	n.self.Keys, n.self.Endpoints = []string{n.key().String()}, []netip.AddrPort{n.self.Inside()}
	n.Outside = NewOutside(network, OutsideConfig{
		Port: port, Credentials: creds, Follow: func(uint64, []byte) (bool, []byte) { return true, nil },
		Moved: func(nodeID, _ string) { n.moved.Store(nodeID) },
	})
	n.Online(true)
	w.run(network.Run)
	w.run(n.Outside.Run)
	if n.self.Manager {
		w.serve(n)
	}
	w.nodes = append(w.nodes, n)
	return n
}

func (w *world) serve(n *node) {
	r := Registrar{
		Network: n.Network, Self: swarm.Peer{NodeID: n.self.NodeID, Addr: n.addr()},
		Leader: func() (string, string, bool) {
			if l := w.leader.Load(); l != nil {
				return l.self.NodeID, l.addr(), true
			}
			return "", "", false
		},
		Claim: func() (uint64, []byte) { return 1, nil }, HasSession: func(id string) bool { return id == "m9" },
		Store: func(_ context.Context, id string, is clusterapi.UnderlayNode) error {
			w.stored.Store(id, is.Key)
			return nil
		},
	}
	endpoints := []rpc.Endpoint{RegisterCall.HandleFromNode(r.Answer)}
	w.run(func(ctx context.Context) error {
		return rpc.Serve(ctx, n.Port, rpc.WorkerRules(func() *api.NodeState { return nil }), endpoints, zap.NewNop())
	})
}

// tell gives a node a view of the WireGuard network that contains the given peers.
func (n *node) tell(index uint64, peers ...api.UnderlayPeer) {
	n.offer(View{Underlay: loopback, Position: Position{Index: index}, Addr: n.self.Addr, Peers: sorted(peers)}, true)
}

// stale returns the node's peer entry with an outdated WireGuard key.
func (n *node) stale() api.UnderlayPeer {
	p := n.self
	p.Keys = []string{wgtypes.Key{p.Addr.As4()[3]}.String()}
	return p
}
