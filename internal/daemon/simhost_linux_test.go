package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/daemon/features"
	"github.com/shoal-cluster/shoal/internal/events"
	"github.com/shoal-cluster/shoal/internal/httpapi"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/internal/test/sim"
	"github.com/shoal-cluster/shoal/service/control"
)

const simCluster = "simulated"

// simHost is a simulated host with a manager, which may be running or killed.
type simHost struct {
	w     *simWorld
	id    string
	key   *seal.Key
	disk  string // data directory of the running manager; after a kill, the copy from which the manager will restart
	lives int

	mu   sync.Mutex
	life *simLife // nil while the manager is not running
}

// simLife is one run of a simulated manager, from start to stop. It uses the production code, except for the
// cluster port and the components that also run on workers.
type simLife struct {
	h         *simHost
	ctx       context.Context
	cancel    context.CancelFunc
	m         *manager
	transport *sim.Transport
	api       http.Handler  // serves API requests that other managers forward
	skew      atomic.Int64  // offset of the manager's clock
	slow      atomic.Int64  // delay before the manager applies each raft log entry
	ended     chan struct{} // closed when raft has shut down
	leading   atomic.Int32
}

func (h *simHost) alive() *simLife {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.life
}

// start starts the manager on this simulated host.
func (h *simHost) start(start cluster.Start) *simLife {
	t := h.w.t
	h.lives++
	l := &simLife{h: h, ended: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	p := &peers{managers: rpc.NewManagers(nil), hosts: gossip.New(gossip.Config{NodeID: h.id, ClusterID: simCluster}), store: store.New()}
	r := cluster.NewRaft(cluster.RaftConfig{
		Dir: h.disk, Key: h.key, Start: start,
		Machine: simMachine{p.store, l}, Logger: l.logger(),
		Transport: func() (raft.Transport, error) {
			l.transport = h.w.net.Transport(h.id)
			return l.transport, nil
		},
		// Take snapshots frequently, so that managers that rejoin have to catch up from a snapshot.
		SnapshotEntries: 40, TrailingEntries: 10, SnapshotCheck: time.Second,
	})
	p.node = &cluster.Node{Raft: r}
	p.store.Connect(simProposer{r, l})
	self := swarm.Peer{NodeID: h.id, Addr: simAddr(h.id)}
	p.client = rpc.NewClient(rpc.ClientConfig{Self: self, Cluster: p.node, Managers: p.managers, Hosts: p.hosts, Resolve: rpc.Resolver(p.hosts, p.store, p.managers)})
	plan := membership.Plan{Record: membership.NewRecord(h.disk, membership.Identity{NodeID: h.id, ClusterID: simCluster, AdvertiseAddr: self.Addr})}
	l.m = newManager(hostPlatform(zap.NewNop()), plan, p, simIdentify, events.NewHub(), metrics.New("test", nil), zap.NewNop())
	handler, err := httpapi.New(httpapi.Config{
		Endpoints: features.Endpoints(), Node: simNode{Node: nil, l: l}, DockerHost: "unix:///nonexistent", Log: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	l.api = httpapi.Forwarded(handler)

	go func() {
		defer close(l.ended)
		err := r.Run(l.ctx)
		if l.transport != nil {
			l.transport.Wait()
		}
		switch {
		case errdefs.IsAborted(err) && l.ctx.Err() == nil:
			h.again(l)
		case err != nil:
			t.Errorf("%s: raft ended: %v", h.id, err)
		}
	}()
	select {
	case <-r.Ready():
	case <-l.ended:
		t.Fatalf("%s: raft does not start", h.id)
	}
	h.mu.Lock()
	h.life = l
	h.mu.Unlock()
	return l
}

// again restarts a manager that shut itself down in order to be restarted.
func (h *simHost) again(l *simLife) {
	h.w.count("a manager started itself again")
	h.mu.Lock()
	h.life = nil
	h.mu.Unlock()
	l.cancel()
	h.start(cluster.Restart).serve()
}

// serve runs the leader's background work whenever this manager is the leader.
func (l *simLife) serve() {
	h := l.h
	linger := rand.New(rand.NewPCG(h.w.seed, uint64(h.lives)<<8|uint64(h.id[1])))
	h.w.rest.Go(func() {
		_ = l.m.raft.RunAsLeader(l.ctx, func(ctx context.Context) error {
			if l.leading.Add(1) != 1 {
				h.w.t.Errorf("%s works as the leader twice at once", h.id)
			}
			defer l.leading.Add(-1)
			h.w.terms.Add(1)
			err := l.m.lead(ctx)
			if linger.IntN(2) == 0 { // Simulate a leader whose work takes some time to stop.
				_ = l.pause(l.ctx, time.Duration(linger.Int64N(int64(300*time.Millisecond))))
			}
			return err
		})
	})
}

// pause sleeps for the duration d, and then blocks for as long as the host is paused.
func (l *simLife) pause(ctx context.Context, d time.Duration) error {
	if d > 0 {
		_ = l.h.w.sleep(ctx, d)
	}
	return l.h.w.net.Gate(ctx, l.h.id)
}

// kill simulates kill -9: the disk keeps its current content, and no later message of
// the host arrives. All other goroutines are blocked while the disk is copied, so it
// contains only what was synced.
func (h *simHost) kill() {
	l := h.alive()
	synctest.Wait()
	h.disk = h.copyDisk()
	h.mu.Lock()
	h.life = nil
	h.mu.Unlock()
	_ = l.transport.Close()
	l.cancel()
	h.w.rest.Go(func() { <-l.ended })
}

func (h *simHost) copyDisk() string {
	t := h.w.t
	dir := filepath.Join(h.w.dir, h.id+"-"+strconv.Itoa(h.lives))
	if err := os.CopyFS(dir, os.DirFS(h.disk)); err != nil {
		t.Fatal(err)
	}
	for _, sub := range []string{dir, filepath.Join(dir, "snapshots")} {
		if err := os.Chmod(sub, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// logger returns a logger that blocks raft on a paused host when raft logs that it has lost contact with its
// followers, just before it steps down. A pause is dangerous because the process may resume while it still
// believes that it is the leader. Timers that keep running during the simulated pause would otherwise hide
// that case.
func (l *simLife) logger() *zap.Logger {
	lines := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "m", TimeKey: "t", EncodeTime: l.h.w.since})
	core := zapcore.NewCore(lines, zapcore.AddSync(&l.h.w.said), zap.InfoLevel)
	return zap.New(core, zap.Fields(zap.String("of", l.h.id)), zap.Hooks(func(e zapcore.Entry) error {
		if e.Message == "failed to contact" && l.h.w.net.Paused(l.h.id) {
			l.h.w.woken.Add(1)
			if err := l.h.w.net.Gate(l.ctx, l.h.id); err == nil {
				_ = l.pause(l.ctx, 50*time.Millisecond) // Let other goroutines run before raft steps down.
			}
		}
		return nil
	}))
}

// simMachine is a raft state machine that blocks while its host is paused.
type simMachine struct {
	*store.Store
	l *simLife
}

func (m simMachine) Apply(index uint64, data []byte) error {
	_ = m.l.pause(m.l.ctx, time.Duration(m.l.slow.Load())) // Ignore the error, because the state of a killed host does not matter.
	return m.Store.Apply(index, data)
}

// simProposer proposes raft log entries with timestamps from the host's skewed clock.
type simProposer struct {
	*cluster.Raft
	l *simLife
}

func (p simProposer) Apply(ctx context.Context, data []byte) error {
	if skew := time.Duration(p.l.skew.Load()); skew != 0 {
		var txn store.Txn
		if err := json.Unmarshal(data, &txn); err != nil {
			return err
		}
		txn.At = txn.At.Add(skew)
		var err error
		if data, err = json.Marshal(txn); err != nil {
			return err
		}
	}
	err := p.Raft.Apply(ctx, data)
	if err != nil && p.l.slow.Load() > 0 {
		// Simulate a manager that notices late that it has lost leadership, so that its leader work continues
		// for a while.
		_ = p.l.pause(p.l.ctx, simReluctance)
	}
	return err
}

const simReluctance = 1500 * time.Millisecond

// simNode implements the methods of httpapi.Node that the simulation tests need.
type simNode struct {
	httpapi.Node
	l *simLife
}

func (n simNode) Control() *control.Control {
	if !n.l.m.Usable(context.Background()) {
		return nil
	}
	// A host may be paused after it has verified its leadership and before it reads the cluster state.
	_ = n.l.h.w.net.Gate(n.l.ctx, n.l.h.id)
	return n.l.m.control
}

// Forward returns nil, because simLife.enter has already forwarded requests to the leader.
func (n simNode) Forward() http.Handler { return nil }

func (n simNode) Status() httpapi.NodeStatus {
	return httpapi.NodeStatus{State: swarm.LocalNodeStateActive, ControlAvailable: true}
}

// enter returns the handler for a client's request. That is this manager's own API handler if the manager is
// the leader, and otherwise a proxy to the leader.
func (l *simLife) enter() http.Handler {
	nodeID, self := l.m.raft.Leader()
	if nodeID == "" || self {
		return l.api // The API handler returns an error if this manager is not the leader.
	}
	return httpapi.Proxy(simRoute{l, nodeID}, "http://"+nodeID)
}

// simRoute is an HTTP transport that forwards requests between managers over the simulated network.
type simRoute struct {
	l  *simLife
	to string
}

func (r simRoute) RoundTrip(req *http.Request) (*http.Response, error) {
	var body []byte
	if req.Body != nil {
		var err error
		if body, err = io.ReadAll(req.Body); err != nil {
			return nil, err
		}
	}
	net, from := r.l.h.w.net, r.l.h.id
	target := r.l.h.w.hosts[r.to].alive()
	if target == nil {
		return nil, sim.ErrReset
	}
	type answer struct {
		resp *http.Response
		err  error
	}
	answers := make(chan answer, 1)
	r.l.h.w.rest.Go(func() {
		// A request that is already in flight is delivered even if the client has canceled it.
		ctx, cancel := context.WithTimeout(target.ctx, 10*time.Second)
		defer cancel()
		if err := net.Carry(ctx, from, r.to); err != nil {
			answers <- answer{err: err}
			return
		}
		if target.ctx.Err() != nil {
			answers <- answer{err: sim.ErrReset}
			return
		}
		w := httptest.NewRecorder()
		in := req.Clone(ctx)
		in.Body = io.NopCloser(bytes.NewReader(body))
		target.api.ServeHTTP(w, in)
		if err := net.Carry(ctx, r.to, from); err != nil {
			answers <- answer{err: err}
			return
		}
		answers <- answer{resp: w.Result()}
	})
	select {
	case a := <-answers:
		return a.resp, a.err
	case <-req.Context().Done():
		return nil, req.Context().Err()
	case <-target.ctx.Done():
		return nil, sim.ErrReset
	}
}

func simAddr(id string) string { return id + ":2377" }

// simTemp returns a temporary directory for the disks of a simulation run. The directory is in memory if
// possible, because disk speed is not being tested.
func simTemp(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "shoal-sim-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
