package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	rtmetrics "runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/events"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// TestScale measures the cost of cluster changes on the leader, for "make bench-scale". This process runs the
// real manager with its raft log on disk, its TLS port and its sessions. A second process runs simulated
// workers without container engines.
func TestScale(t *testing.T) {
	counts := os.Getenv("SHOAL_SCALE_NODES")
	if counts == "" {
		t.Skip("run by make bench-scale")
	}
	per, err := strconv.Atoi(os.Getenv("SHOAL_SCALE_PER"))
	if err != nil {
		t.Fatal(err)
	}
	scenarios := strings.Split(os.Getenv("SHOAL_SCALE_SCENARIOS"), ",")
	go func() { _ = limitHeap(t.Context()) }()
	costs := map[string][][2]float64{} // for each scenario, pairs of node count and CPU time in milliseconds
	for _, n := range strings.Split(counts, ",") {
		nodes, err := strconv.Atoi(n)
		if err != nil {
			t.Fatal(err)
		}
		b := newScaleBench(t, nodes, per)
		for _, name := range scenarios {
			costs[name] = append(costs[name], [2]float64{float64(nodes), b.measure(name)})
		}
		b.end()
	}
	if !strings.Contains(counts, ",") {
		return
	}
	for _, name := range scenarios {
		fmt.Printf("exponent scenario=%s cpu=%.2f\n", name, exponent(costs[name]))
	}
	if file := os.Getenv("SHOAL_SCALE_SVG"); file != "" && hasAllLines(costs) {
		if err := os.WriteFile(file, []byte(plot(costs)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// exponent fits cost = c * nodes^e and returns e.
func exponent(points [][2]float64) float64 {
	var x, y, xx, xy float64
	for _, p := range points {
		lx, ly := math.Log(p[0]), math.Log(max(p[1], 0.1))
		x, y, xx, xy = x+lx, y+ly, xx+lx*lx, xy+lx*ly
	}
	n := float64(len(points))
	return (n*xy - x*y) / (n*xx - x*x)
}

type scaleBench struct {
	t       *testing.T
	nodes   int
	per     int
	dir     string
	root    *ca.Root
	key     *seal.Key
	addr    string
	running atomic.Int64 // number of running tasks
	started atomic.Int64 // total number of tasks started so far
	leader  *scaleLeader
	cmd     *exec.Cmd
	in      io.WriteCloser
	out     *json.Decoder
	ids     []string
	large   string // ID of the large service
	image   string // image used for new services
	live    uint64 // peak live heap after a garbage collection, in bytes
	publish bool   // whether the benchmark's services publish a port
	ports   uint32
	idle    float64 // CPU seconds per second that the idle leader uses
}

// scaleLeader represents one run of the benchmark's manager, from start to stop.
type scaleLeader struct {
	*manager
	stop func()
	// again is a channel that ends the manager's leadership. The manager immediately becomes leader again
	// with the state in memory, which simulates a takeover by another manager.
	again chan struct{}
}

// scaleImageName is an image reference with a digest, which clients add if the image is in a registry. For an
// image that is in no registry, as in the "local" scenario, the leader queries all nodes.
var scaleImageName = "registry.example/web:1.2.3@sha256:" + strings.Repeat("0123456789abcdef", 4)

func newScaleBench(t *testing.T, nodes, per int) *scaleBench {
	b := &scaleBench{t: t, nodes: nodes, per: per, image: scaleImageName, publish: os.Getenv("SHOAL_SCALE_PORTS") != "no", root: newRoot(t), key: seal.NewKey(seal.Owner{ClusterID: "c1", NodeID: "m1"}), addr: "127.0.0.1:0"}
	var err error
	if b.dir, err = os.MkdirTemp("", "shoal-scale-"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(b.dir) })
	b.start(cluster.Bootstrap)
	rootKey, err := b.root.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	first, err := clusterapi.Bootstrap(clusterapi.BootstrapConfig{
		Request: swarm.InitRequest{Availability: swarm.NodeAvailabilityDrain}, ClusterID: "c1", NodeID: "m1", IngressID: api.NewID(),
		RootCA: api.RootCA{Cert: b.root.CertPEM(), Key: secret.NewBytes(rootKey)}, UnlockKey: seal.NewUnlockKey().String(),
		Description: swarm.NodeDescription{Hostname: "manager"}, Addr: b.addr, DataPath: "127.0.0.1",
	})
	if err != nil {
		t.Fatal(err)
	}
	b.put(first.Objects()...)
	var batch []api.Object
	for range nodes {
		n := &api.Node{Meta: api.Meta{ID: api.NewID()}, Role: swarm.NodeRoleWorker}
		n.Spec = swarm.NodeSpec{Annotations: swarm.Annotations{Labels: map[string]string{}}, Role: swarm.NodeRoleWorker, Availability: swarm.NodeAvailabilityActive}
		b.ids, batch = append(b.ids, n.ID), append(batch, n)
	}
	for part := range slices.Chunk(batch, 200) {
		b.put(part...)
	}
	b.startWorkers(rootKey)
	return b
}

func (b *scaleBench) put(objects ...api.Object) {
	b.t.Helper()
	(&ship{manager: b.leader.manager}).put(b.t, b.t.Context(), objects...)
}

// start starts the manager and waits until it is the leader.
func (b *scaleBench) start(how cluster.Start) {
	p := &peers{managers: rpc.NewManagers(nil), hosts: gossip.New(gossip.Config{NodeID: "m1", ClusterID: "c1"}), store: store.New()}
	resolve := func(string) (string, error) { return b.addr, nil }
	p.node = cluster.NewNode(cluster.NodeConfig{
		DataDir: filepath.Join(b.dir, "m1"), Credentials: issue(b.t, b.root, "m1", ca.RoleManager, time.Now()), Key: b.key, ListenAddr: b.addr, Start: how,
		Machine: p.store, Nodes: p.store, Resolve: resolve,
	})
	p.store.Connect(p.node.Raft)
	p.client = rpc.NewClient(rpc.ClientConfig{Self: swarm.Peer{NodeID: "m1"}, Cluster: p.node, Managers: p.managers, Hosts: p.hosts, Resolve: resolve})
	plan := membership.Plan{Record: membership.NewRecord(b.dir, membership.Identity{NodeID: "m1", ClusterID: "c1"})}
	l := &scaleLeader{manager: newManager(hostPlatform(zap.NewNop()), plan, p, rpc.Identify, events.NewHub(), metrics.New("test", nil), zap.NewNop()), again: make(chan struct{})}
	b.running.Store(0)
	p.store.Observe(func(at time.Time, old, now api.Object) {
		l.events.Observe(at, old, now)
		change := taskRuns(now) - taskRuns(old)
		b.running.Add(change)
		b.started.Add(max(change, 0))
	})
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	l.stop = func() { cancel(); work.Wait() }
	work.Go(func() {
		if err := p.node.Run(ctx); err != nil && ctx.Err() == nil {
			b.t.Errorf("the manager ended: %v", err)
		}
	})
	work.Go(func() {
		_ = rpc.Serve(ctx, p.node.Port, l.rules, l.endpoints(unusedWorkerEndpoints(), nil, nil), zap.NewNop())
	})
	work.Go(func() {
		_ = p.node.Raft.RunAsLeader(ctx, func(ctx context.Context) error {
			for ctx.Err() == nil {
				term, end := context.WithCancel(ctx)
				go func() {
					select {
					case <-l.again:
					case <-term.Done():
					}
					end()
				}()
				_ = l.Serve(term,
					reconcile.Job{Name: "node sessions", Run: l.sessions.Run},
					reconcile.Job{Name: "orchestrator", Run: l.service.Run},
					reconcile.Job{Name: "old secrets and configs", Run: func(ctx context.Context) error { return secrets.CollectFiles(ctx, l.control) }})
				end()
			}
			return ctx.Err()
		})
	})
	b.leader = l
	b.until("the manager leads", l.Leading)
	b.addr = p.node.Port.Addr().String()
}

func taskRuns(o api.Object) int64 {
	if t, ok := o.(*api.Task); ok && t != nil && t.Status.State == swarm.TaskStateRunning {
		return 1
	}
	return 0
}

func (b *scaleBench) startWorkers(rootKey []byte) {
	b.cmd = exec.Command(os.Args[0])
	b.cmd.Env, b.cmd.Stderr = append(os.Environ(), scaleWorkersEnv+"=1"), os.Stderr
	in, err := b.cmd.StdinPipe()
	if err != nil {
		b.t.Fatal(err)
	}
	out, err := b.cmd.StdoutPipe()
	if err != nil {
		b.t.Fatal(err)
	}
	if err := b.cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	b.in, b.out = in, json.NewDecoder(out)
	if err := json.NewEncoder(in).Encode(scaleSpec{Addr: b.addr, ManagerID: "m1", RootCert: b.root.CertPEM(), Key: rootKey, IDs: b.ids}); err != nil {
		b.t.Fatal(err)
	}
}

func (b *scaleBench) end() {
	_ = b.in.Close()
	_ = b.cmd.Wait()
	b.leader.stop()
}

// workers sends a command to the process that simulates the workers, and returns that process's counters.
func (b *scaleBench) workers(c scaleCommand) (n scaleCounts) {
	b.t.Helper()
	if err := json.NewEncoder(b.in).Encode(c); err != nil {
		b.t.Fatal(err)
	}
	if err := b.out.Decode(&n); err != nil {
		b.t.Fatal(err)
	}
	return n
}

const scalePatience = 30 * time.Minute

func (b *scaleBench) until(what string, ok func() bool) {
	b.t.Helper()
	for begin := time.Now(); !ok(); {
		if time.Since(begin) > scalePatience {
			b.t.Fatalf("not within %s: %s; %d tasks run", scalePatience, what, b.running.Load())
		}
		time.Sleep(50 * time.Millisecond) // Each wake-up counts as CPU time of the leader.
	}
}

func processorTime() time.Duration {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// scaleRepeats is the number of times that the benchmark repeats a small change. The mean is reported.
const scaleRepeats = 20

// measure runs a benchmark scenario and prints its result line. It returns the leader's CPU time in
// milliseconds, minus the idle CPU usage.
func (b *scaleBench) measure(name string) float64 {
	b.t.Helper()
	type cost struct{ cpu, wall, bytes, updates float64 }
	var all []cost
	// The leader sends non-urgent updates with a later heartbeat, so wait long enough to include their cost.
	// If the change is repeated, that cost is counted in a later repetition.
	quiet := usualBeat*time.Duration(2+min(b.nodes/400, 3)) + 100*time.Millisecond
	if slices.Contains([]string{"one", "local", "record", "crash"}, name) {
		quiet = 250 * time.Millisecond
	}
	stopWatching := b.watchHeap(name)
	if slices.Contains([]string{"one", "local", "record"}, name) {
		resume := b.pauseHeartbeats()
		defer resume()
	}
	once := func(do func(), done func() bool) {
		b.t.Helper()
		before := b.workers(scaleCommand{Quiet: quiet})
		began, spent := time.Now(), processorTime()
		do()
		b.until(name, done)
		after := b.workers(scaleCommand{Quiet: quiet})
		wall := max(after.Quiet.Sub(began), 0)
		all = append(all, cost{
			cpu:  ((processorTime() - spent).Seconds() - b.idle*time.Since(began).Seconds()) * 1e3,
			wall: wall.Seconds() * 1e3, bytes: float64(after.Bytes-before.Bytes) / float64(b.nodes),
			updates: float64(after.Updates-before.Updates) / float64(b.nodes),
		})
	}
	connected := func() bool { return len(b.leader.sessions.Connected()) >= b.nodes }
	b.workers(scaleCommand{Profile: name})
	stopProfile := profile("leader", name)
	switch name {
	case "join":
		once(func() { b.workers(scaleCommand{Start: b.nodes}) }, connected)
	case "place":
		want := b.running.Load() + int64(b.nodes*b.per)
		once(func() { b.large = b.create("large", b.nodes*b.per, b.publish) }, func() bool { return b.running.Load() >= want })
	case "one", "local":
		b.image = scaleImageName
		if name == "local" {
			b.image, _, _ = strings.Cut(b.image, "@")
		}
		for i := range scaleRepeats {
			want := b.running.Load() + 1
			once(func() { b.create(fmt.Sprint("one-", time.Now().UnixNano()+int64(i)), 1, b.publish) }, func() bool { return b.running.Load() >= want })
		}
	case "record":
		conns := b.connectRecords()
		for range scaleRepeats {
			send := func() {
				b.sendRecords(conns)
				time.Sleep(quiet) // A change is followed by the same pause, so both begin with cold CPU caches.
			}
			once(send, func() bool { return true })
		}
		for _, c := range conns {
			_ = c.Close()
		}
	case "crash":
		for range scaleRepeats {
			want := b.started.Load() + 1
			once(func() { b.workers(scaleCommand{Fail: b.victim()}) }, func() bool { return b.started.Load() >= want })
		}
	case "update":
		want := b.started.Load() + int64(b.nodes*b.per)
		once(b.update, func() bool { return b.started.Load() >= want })
	case "loss":
		lost := b.ids[:b.nodes/10]
		want := b.started.Load()
		for _, id := range lost {
			for t := range b.leader.store.View().Tasks.By(store.ByNode, id) {
				want += taskRuns(t)
			}
		}
		once(func() { b.workers(scaleCommand{Kill: lost}) }, func() bool { return b.started.Load() >= want })
		b.ids, b.nodes = b.ids[b.nodes/10:], b.nodes-b.nodes/10
	case "leader":
		want := b.workers(scaleCommand{}).Sessions + int64(b.nodes)
		once(func() { b.leader.again <- struct{}{} }, func() bool { return connected() && b.workers(scaleCommand{}).Sessions >= want })
	case "restart":
		once(func() { b.leader.stop(); b.start(cluster.Restart) }, connected)
	case "idle":
		before := b.workers(scaleCommand{})
		b.idle = idleUsage(10 * time.Second)
		all = append(all, cost{cpu: b.idle * 1e3, wall: 1e3, bytes: float64(b.workers(scaleCommand{}).Bytes-before.Bytes) / float64(b.nodes) / 10})
	default:
		b.t.Fatalf("no scenario %q", name)
	}
	stopProfile()
	stopWatching()
	var mean cost
	for _, c := range all {
		n := float64(len(all))
		mean = cost{mean.cpu + c.cpu/n, mean.wall + c.wall/n, mean.bytes + c.bytes/n, mean.updates + c.updates/n}
	}
	runtime.GC()
	heapProfile("leader", name)
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	fmt.Printf("scenario=%s nodes=%d tasks=%d cpu_ms=%.1f wall_ms=%.0f bytes_per_node=%.0f updates_per_node=%.1f heap_mb=%d\n",
		name, b.nodes, b.running.Load(), mean.cpu, mean.wall, mean.bytes, mean.updates, m.HeapAlloc>>20)
	fmt.Printf("state after=%s peak_mb=%d live_peak_mb=%d raft_log_mb=%d snapshots_mb=%d\n", name, peakMemory()>>20, b.live>>20,
		filesSize(filepath.Join(b.dir, "m1", "raft", "*.wal"))>>20, filesSize(filepath.Join(b.dir, "m1", "raft", "snapshots", "*"))>>20)
	return mean.cpu
}

// idleUsage waits, and returns the CPU seconds per second that this process has used meanwhile.
func idleUsage(wait time.Duration) float64 {
	spent := processorTime()
	time.Sleep(wait)
	return (processorTime() - spent).Seconds() / wait.Seconds()
}

// pauseHeartbeats stops the heartbeats in both directions. During the measurement of a small change, they would take
// more CPU time than the change does.
func (b *scaleBench) pauseHeartbeats() (resume func()) {
	setPeriod := func(period time.Duration) {
		c := api.Clone(b.leader.store.View().Cluster())
		c.Spec.Dispatcher.HeartbeatPeriod = period
		want := b.workers(scaleCommand{}).Updates + int64(b.nodes)
		b.put(c)
		b.until("the nodes have the heartbeat period", func() bool { return b.workers(scaleCommand{}).Updates >= want })
		b.workers(scaleCommand{Quiet: usualBeat})
	}
	period, idle := b.leader.store.View().Cluster().Spec.Dispatcher.HeartbeatPeriod, b.idle
	setPeriod(time.Hour)
	b.idle = idleUsage(time.Second)
	return func() {
		setPeriod(period)
		b.idle = idle
	}
}

// watchHeap records the peak live heap size and writes a heap profile of the peak, until stop is called.
func (b *scaleBench) watchHeap(name string) (stop func()) {
	done := make(chan struct{})
	var work sync.WaitGroup
	work.Go(func() {
		live := []rtmetrics.Sample{{Name: "/gc/heap/live:bytes"}}
		written := b.live
		for tick := time.NewTicker(100 * time.Millisecond); ; {
			select {
			case <-done:
				tick.Stop()
				return
			case <-tick.C:
			}
			rtmetrics.Read(live)
			b.live = max(b.live, live[0].Value.Uint64())
			if b.live > written+written/20 {
				written = b.live
				heapProfile("leader", name+"-peak")
			}
		}
	})
	return func() { close(done); work.Wait() }
}

// peakMemory returns the peak resident memory of this process in bytes.
func peakMemory() int64 {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &r)
	return r.Maxrss << 10
}

func filesSize(pattern string) (sum int64) {
	files, _ := filepath.Glob(pattern)
	for _, f := range files {
		if info, err := os.Stat(f); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

func (b *scaleBench) spec(name string, replicas int, publish bool) swarm.ServiceSpec {
	s := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}}
	s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: b.image, Env: []string{"A=1", "B=2"}}
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny, Delay: new(time.Millisecond)}
	s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(replicas))}
	if publish {
		b.ports++
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishedPort: 10000 + b.ports}}}
	}
	return s
}

func (b *scaleBench) create(name string, replicas int, publish bool) string {
	b.t.Helper()
	id, err := serviceapi.Create(b.t.Context(), b.leader.control, b.spec(name, replicas, publish), "")
	if err != nil {
		b.t.Fatal(err)
	}
	return id
}

// victim returns a running task of the large service.
func (b *scaleBench) victim() string {
	for t := range b.leader.store.View().Tasks.By(store.ByService, b.large) {
		if t.Status.State == swarm.TaskStateRunning {
			return t.ID
		}
	}
	b.t.Fatal("no task runs")
	return ""
}

// update replaces all tasks of the benchmark's large service, 10% of the tasks at a time.
func (b *scaleBench) update() {
	b.t.Helper()
	s, _ := b.leader.store.View().Services.Get(b.large)
	spec := api.Clone(s).Spec
	spec.TaskTemplate.ForceUpdate++
	spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: uint64(max(1, b.nodes*b.per/10)), Monitor: time.Millisecond, Order: "stop-first"}
	if err := serviceapi.Update(b.t.Context(), b.leader.control, b.large, serviceapi.UpdateRequest{Version: s.Version, Spec: spec}); err != nil {
		b.t.Fatal(err)
	}
}
