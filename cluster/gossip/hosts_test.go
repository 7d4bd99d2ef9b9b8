package gossip

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

var trials = flag.Int("trials", 3, "how often a real host dies, and half the seconds it starves")

// These environment variables make the test binary run as the daemon of a test host, or as a process that
// consumes CPU.
const (
	nodeEnv = "SHOAL_GOSSIP_TEST_NODE"
	hogEnv  = "SHOAL_GOSSIP_TEST_HOG"
)

func TestMain(m *testing.M) {
	if settings := os.Getenv(nodeEnv); settings != "" {
		if err := runNode(settings); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if os.Getenv(hogEnv) != "" {
		for end := time.Now().Add(hogTime); time.Now().Before(end); {
		}
		return
	}
	goleak.VerifyTestMain(m)
}

// hogTime is the time after which a CPU-consuming helper process exits, in case the process outlives its test.
const hogTime = 2 * time.Minute

// nodeSettings configures the daemon of a test host.
type nodeSettings struct {
	Dir  string // The directory that contains the node's certificate.
	Addr netip.AddrPort
	// Known are the nodes' addresses as the managers know them.
	Known []Peer
}

// runNode runs a daemon that only takes part in gossip, and prints the state of the other nodes.
func runNode(settings string) error {
	var s nodeSettings
	if err := json.Unmarshal([]byte(settings), &s); err != nil {
		return err
	}
	creds, err := ca.Load(s.Dir, nil)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	port := cluster.NewPort(cluster.PortConfig{Addr: fmt.Sprintf("0.0.0.0:%d", s.Addr.Port()), Credentials: creds})
	out := json.NewEncoder(os.Stdout)
	g := New(Config{
		NodeID: creds.Identity().NodeID, ClusterID: creds.Identity().ClusterID,
		Advertise: func() netip.AddrPort { return s.Addr },
		Peers:     func() []Peer { return s.Known },
		Logger:    zap.NewNop(),
	})
	if err := g.SetKeys([]Key{testKey(1)}); err != nil {
		return err
	}
	defer g.follow(func(m Member) { _ = out.Encode(m) })()
	var wg sync.WaitGroup
	wg.Go(func() { err = port.Run(ctx) })
	defer wg.Wait()
	return g.Run(ctx, port)
}

// hosts is a set of test hosts. Each host is a network namespace, and a bridge in a separate namespace connects them.
type hosts struct {
	t    *testing.T
	tag  string
	all  []*host
	dirs string
}

type host struct {
	hosts *hosts
	n     int
	id    string
	ns    string
	addr  netip.AddrPort
	cmd   *exec.Cmd
	read  sync.WaitGroup

	mu      sync.Mutex
	view    map[string]Member
	history []Member
}

func newHosts(t *testing.T, n int) *hosts {
	t.Helper()
	testenv.Need(t, testenv.Request, testenv.Root, testenv.Programs("ip"))
	hs := &hosts{t: t, tag: fmt.Sprintf("gsp%d", os.Getpid()), dirs: t.TempDir()}
	hs.ip("netns", "add", hs.tag)
	t.Cleanup(func() { hs.ip("netns", "del", hs.tag) })
	hs.ip("-n", hs.tag, "link", "add", "br0", "up", "type", "bridge")
	root, err := ca.NewRoot("c", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		h := &host{hosts: hs, n: i, id: fmt.Sprintf("node%d", i), addr: realAddr(i + 1)}
		hs.all = append(hs.all, h)
		hs.certify(root, h)
		h.plug()
		t.Cleanup(func() {
			h.end(syscall.SIGKILL)
			h.unplug()
		})
	}
	return hs
}

func realAddr(n int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 77, 0, byte(n)}), 2377)
}

func (hs *hosts) ip(args ...string) {
	hs.t.Helper()
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		hs.t.Errorf("ip %s: %v: %s", strings.Join(args, " "), err, out)
	}
}

func (hs *hosts) certify(root *ca.Root, h *host) {
	csr, key, err := ca.NewRequest()
	if err != nil {
		hs.t.Fatal(err)
	}
	cert, err := root.Sign(csr, ca.Identity{NodeID: h.id, Role: ca.RoleWorker, ClusterID: "c"}, ca.DefaultNodeValidity, time.Now())
	if err != nil {
		hs.t.Fatal(err)
	}
	if err := ca.Save(filepath.Join(hs.dirs, h.id), ca.Bundle{CAPEM: root.CertPEM(), CertPEM: cert, KeyPEM: secret.NewBytes(key)}, nil); err != nil {
		hs.t.Fatal(err)
	}
}

// plug creates the network namespace of the test host and connects it to the bridge.
func (h *host) plug() {
	h.ns = fmt.Sprintf("%sh%d", h.hosts.tag, h.n)
	ip := h.hosts.ip
	ip("netns", "add", h.ns)
	ip("-n", h.hosts.tag, "link", "add", h.id, "type", "veth", "peer", "name", "eth0", "netns", h.ns)
	ip("-n", h.hosts.tag, "link", "set", h.id, "master", "br0", "up")
	ip("-n", h.ns, "link", "set", "lo", "up")
	ip("-n", h.ns, "link", "set", "eth0", "up")
	h.settle()
}

func (h *host) settle() {
	h.hosts.ip("-n", h.ns, "addr", "flush", "dev", "eth0", "scope", "global")
	h.hosts.ip("-n", h.ns, "addr", "add", h.addr.Addr().String()+"/24", "brd", "+", "dev", "eth0")
}

// unplug removes the host without a shutdown, like a power failure.
func (h *host) unplug() {
	h.hosts.ip("-n", h.hosts.tag, "link", "del", h.id)
	h.hosts.ip("netns", "del", h.ns)
}

func (h *host) start() {
	h.hosts.t.Helper()
	s := nodeSettings{Dir: filepath.Join(h.hosts.dirs, h.id), Addr: h.addr}
	for i, o := range h.hosts.all {
		s.Known = append(s.Known, Peer{NodeID: o.id, Addr: realAddr(i + 1)})
	}
	settings, err := json.Marshal(s)
	if err != nil {
		h.hosts.t.Fatal(err)
	}
	h.cmd = exec.Command("ip", "netns", "exec", h.ns, os.Args[0])
	h.cmd.Env = append(os.Environ(), nodeEnv+"="+string(settings))
	h.cmd.Stderr = os.Stderr
	out, err := h.cmd.StdoutPipe()
	if err != nil {
		h.hosts.t.Fatal(err)
	}
	if err := h.cmd.Start(); err != nil {
		h.hosts.t.Fatal(err)
	}
	h.mu.Lock()
	h.view = map[string]Member{}
	h.mu.Unlock()
	h.read.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var m Member
			if json.Unmarshal(lines.Bytes(), &m) == nil {
				h.mu.Lock()
				h.view[m.NodeID] = m
				h.history = append(h.history, m)
				h.mu.Unlock()
			}
		}
	})
}

func (hs *hosts) restart(t *testing.T) {
	t.Helper()
	for _, h := range hs.all {
		h.end(syscall.SIGTERM)
		h.start()
	}
	hs.await(60*time.Second, "all know each other", hs.well)
	hs.forget()
}

// end stops the daemon of the test host with the given signal, whatever state the daemon is in.
func (h *host) end(sig syscall.Signal) {
	if h.cmd == nil {
		return
	}
	_ = h.cmd.Process.Signal(sig)
	h.read.Wait()
	_ = h.cmd.Wait()
	h.cmd = nil
}

func (h *host) signal(sig syscall.Signal) {
	if err := h.cmd.Process.Signal(sig); err != nil {
		h.hosts.t.Fatal(err)
	}
}

func (h *host) of(o *host) Member {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.view[o.id]
}

// others reports whether all other hosts see this host with the reachability v.
func (h *host) others(v Reachability) bool {
	for _, o := range h.hosts.all {
		if o != h && o.of(h).Reachability != v {
			return false
		}
	}
	return true
}

func (hs *hosts) well() bool {
	for _, a := range hs.all {
		for _, b := range hs.all {
			if m := a.of(b); a != b && (m.Reachability != Alive || m.Addr != b.addr) {
				return false
			}
		}
	}
	return true
}

func (hs *hosts) forget() {
	for _, h := range hs.all {
		h.mu.Lock()
		h.history = nil
		h.mu.Unlock()
	}
}

func (hs *hosts) convicted(v Reachability) (n int) {
	for _, h := range hs.all {
		h.mu.Lock()
		for _, m := range h.history {
			if m.Reachability == v {
				n++
			}
		}
		h.mu.Unlock()
	}
	return n
}

func (hs *hosts) await(within time.Duration, what string, cond func() bool) time.Duration {
	hs.t.Helper()
	began := time.Now()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !cond() {
		if <-tick.C; time.Since(began) > within {
			for _, h := range hs.all {
				h.mu.Lock()
				hs.t.Logf("%s: %v", h.id, h.view)
				h.mu.Unlock()
			}
			hs.t.Fatalf("after %s still not: %s", within, what)
		}
	}
	return time.Since(began)
}

// TestOnRealHosts tests the detection of host failures with real network connections instead of a simulated network.
func TestOnRealHosts(t *testing.T) {
	hs := newHosts(t, 4)
	for _, h := range hs.all {
		h.start()
	}
	t.Logf("all found each other after %s", hs.await(15*time.Second, "all know each other", hs.well))
	victim := hs.all[1]
	// whole runs one failure scenario as a subtest. Afterwards all hosts must be healthy and know each other again.
	whole := func(name string, f func(t *testing.T)) {
		t.Run(name, func(t *testing.T) {
			outer := hs.t
			hs.t = t
			defer func() { hs.t = outer }()
			hs.forget()
			f(t)
			t.Logf("all well again after %s", hs.await(20*time.Second, "all know each other again", hs.well))
		})
	}
	neverGone := func(t *testing.T) {
		if n := hs.convicted(Unreachable); n > 0 {
			t.Errorf("a host that lived was held for gone %d times", n)
		}
	}

	whole("daemon stopped", func(t *testing.T) {
		victim.signal(syscall.SIGSTOP)
		t.Logf("daemon down after %s", hs.await(30*time.Second, "daemon down", func() bool { return victim.others(DaemonDown) }))
		hs.pass(5 * time.Second)
		victim.signal(syscall.SIGCONT)
		hs.await(30*time.Second, "alive again", func() bool { return victim.others(Alive) })
		neverGone(t)
	})
	whole("daemon killed", func(t *testing.T) {
		victim.end(syscall.SIGKILL)
		t.Logf("daemon down after %s", hs.await(30*time.Second, "daemon down", func() bool { return victim.others(DaemonDown) }))
		hs.pass(5 * time.Second)
		victim.start()
		hs.await(30*time.Second, "alive again", func() bool { return victim.others(Alive) })
		neverGone(t)
	})
	whole("daemon restarted", func(t *testing.T) {
		victim.end(syscall.SIGTERM)
		victim.start()
		hs.await(30*time.Second, "all is well", hs.well)
		neverGone(t)
	})
	whole("cable pulled", func(t *testing.T) {
		var each []time.Duration
		for range *trials {
			began := time.Now()
			hs.ip("-n", hs.tag, "link", "set", victim.id, "down")
			hs.await(30*time.Second, "gone", func() bool { return victim.others(Unreachable) })
			each = append(each, hs.since(victim, began)...)
			hs.ip("-n", hs.tag, "link", "set", victim.id, "up")
			hs.await(20*time.Second, "all is well", hs.well)
		}
		distribution(t, "from the pulled cable to a node's verdict", each)
	})
	whole("host killed", func(t *testing.T) {
		var each []time.Duration
		for range *trials {
			began := time.Now()
			victim.unplug()
			victim.end(syscall.SIGKILL)
			hs.await(30*time.Second, "gone", func() bool { return victim.others(Unreachable) })
			each = append(each, hs.since(victim, began)...)
			victim.plug()
			victim.start()
			hs.await(20*time.Second, "all is well", hs.well)
		}
		distribution(t, "from the cut of power to a node's verdict", each)
	})
	whole("loss", func(t *testing.T) {
		testenv.Need(t, testenv.Programs("nft"))
		for _, h := range hs.all {
			hs.ip("netns", "exec", h.ns, "nft", "add table inet loss; add chain inet loss in { type filter hook input priority 0; }; add rule inet loss in iifname eth0 numgen random mod 100 < 30 counter drop")
		}
		hs.pass(10 * time.Second)
		for _, h := range hs.all {
			out, err := exec.Command("ip", "netns", "exec", h.ns, "nft", "list", "table", "inet", "loss").CombinedOutput()
			if err != nil || !strings.Contains(string(out), "counter packets") || strings.Contains(string(out), "counter packets 0 ") {
				t.Errorf("nothing was lost: %v: %s", err, out)
			}
			hs.ip("netns", "exec", h.ns, "nft", "delete", "table", "inet", "loss")
		}
		neverGone(t)
		t.Logf("daemons held for down: %d", hs.convicted(DaemonDown))
	})
	// The daemons run at the lowest priority on one CPU, alongside four processes that use all of its time.
	// This leaves the daemons 0.4% of a CPU.
	whole("starvation", func(t *testing.T) {
		hs.restart(t)
		defer hs.restart(t)
		feed := hs.starve(t, 4)
		defer feed()
		hs.pass(time.Duration(2**trials) * time.Second)
		neverGone(t)
		t.Logf("daemons held for down: %d", hs.convicted(DaemonDown))
		began := time.Now()
		hs.ip("-n", hs.tag, "link", "set", victim.id, "down")
		defer hs.ip("-n", hs.tag, "link", "set", victim.id, "up")
		gone := func() bool { return victim.others(Unreachable) }
		// Probe rounds do not count while a daemon gets no CPU time. Detecting the failure may therefore take
		// as long as the CPU starvation lasts, but no longer.
		starvation := time.Duration(repeat.Times(3, 3, 30)) * time.Second
		for end := time.After(starvation); !gone(); {
			select {
			case <-end:
				t.Log("not while they starved")
				feed()
				hs.await(60*time.Second, "gone", gone)
			case <-time.After(5 * time.Millisecond):
			}
		}
		distribution(t, "starved, from the pulled cable to a node's verdict", hs.since(victim, began))
	})
	whole("one moves", func(t *testing.T) {
		victim.end(syscall.SIGTERM)
		victim.addr = realAddr(100)
		victim.settle()
		victim.start()
	})
	whole("all move", func(t *testing.T) {
		for i, h := range hs.all {
			h.end(syscall.SIGTERM)
			h.addr = realAddr(101 + i)
			h.settle()
		}
		for _, h := range hs.all {
			h.start()
		}
	})
}

// starve moves the daemons to one CPU at the lowest priority, and starts processes that use all the time of
// that CPU. The other CPUs stay free for other tests. It returns a function that ends the starvation.
func (hs *hosts) starve(t *testing.T, hogs int) (feed func()) {
	t.Helper()
	cpu := firstCPU(t)
	var all []*exec.Cmd
	feed = func() {
		for _, hog := range all {
			_ = hog.Process.Kill()
			_ = hog.Wait()
		}
		all = nil
		for _, h := range hs.all {
			confine(t, h.cmd.Process.Pid, cpu, 0)
		}
	}
	for range hogs {
		hog := exec.Command(os.Args[0])
		hog.Env = append(os.Environ(), hogEnv+"=1")
		if err := hog.Start(); err != nil {
			feed()
			t.Fatal(err)
		}
		all = append(all, hog)
		confine(t, hog.Process.Pid, cpu, 0)
	}
	for _, h := range hs.all {
		confine(t, h.cmd.Process.Pid, cpu, 19)
	}
	return feed
}

// firstCPU returns a set with only the first of the CPUs that this process may use.
func firstCPU(t *testing.T) *unix.CPUSet {
	t.Helper()
	var allowed, first unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	cpu := 0
	for !allowed.IsSet(cpu) {
		cpu++
	}
	first.Set(cpu)
	return &first
}

// confine sets the CPUs and the nice value of all threads of a process. New threads inherit both.
func confine(t *testing.T, pid int, cpus *unix.CPUSet, nice int) {
	t.Helper()
	// A thread that is not confined yet may start another thread, so repeat until there are no new threads.
	done := map[int]bool{}
	for before := -1; before < len(done); {
		before = len(done)
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			t.Error(err)
		}
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name()) // All names in this directory are numbers.
			err := errors.Join(unix.SchedSetaffinity(id, cpus), unix.Setpriority(unix.PRIO_PROCESS, id, nice))
			if err != nil && !errors.Is(err, unix.ESRCH) {
				t.Errorf("confine thread %d: %v", id, err)
			}
			done[id] = true
		}
	}
}

// pass waits for the duration d, during which the test expects no state changes.
func (hs *hosts) pass(d time.Duration) { <-time.After(d) }

// since returns how long each of the other hosts took to detect the current reachability of the victim host.
func (hs *hosts) since(victim *host, began time.Time) (each []time.Duration) {
	for _, h := range hs.all {
		if h != victim {
			each = append(each, h.of(victim).Since.Sub(began))
		}
	}
	return each
}
