package floating

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// daemonEnv is the environment variable that makes the test binary run as a minimal daemon with only a
// Holder. The daemon must be a separate process, so that it can run in another network namespace and be
// killed.
const daemonEnv = "SHOAL_FLOATING_DAEMON"

func TestMain(m *testing.M) {
	if command, ok := os.LookupEnv(daemonEnv); ok {
		serve(command)
		return
	}
	nettest.Main(m)
}

// order is a message from the test to a test daemon. It simulates either a new state from the managers or the
// loss of the connection to them.
type order struct {
	Offline   bool
	Addresses []netip.Prefix
	Probe     []netip.Prefix // if set, the daemon probes these IP addresses instead of applying a state
}

// said is a status report from a test daemon.
type said struct {
	Host   []api.HostAddr
	Held   []api.HeldAddr
	Probed bool // the report is the result of a probe instead of a status
	Taken  []api.TakenAddr
}

// serve runs the test daemon, which executes the orders on its standard input until it is killed.
func serve(command string) {
	log, err := zap.NewDevelopment(zap.AddStacktrace(zap.FatalLevel))
	if err != nil {
		panic(err)
	}
	h := New(Config{NodeID: "id", Hostname: "name", Command: command, Log: log})
	go func() { _ = h.Run(context.Background()) }()
	go func() {
		out := json.NewEncoder(os.Stdout)
		for range h.Changed {
			_ = out.Encode(said{Host: h.HostAddrs(), Held: h.HeldAddrs()})
		}
	}()
	in := json.NewDecoder(os.Stdin)
	for {
		var o order
		if err := in.Decode(&o); err != nil {
			return // The test has finished.
		}
		if o.Probe != nil {
			_ = json.NewEncoder(os.Stdout).Encode(said{Probed: true, Taken: Probe(context.Background(), h.cfg, o.Probe)})
			continue
		}
		if h.Online(!o.Offline); !o.Offline {
			h.Set(&api.NodeState{Addresses: o.Addresses})
		}
	}
}

const patience = 30 * time.Second

// host is a test machine on the local network.
type host struct {
	t       *testing.T
	ns      *nettest.NS
	command string // the command that runs when floating IPs change
	kill    func()
	process *os.Process
	orders  *json.Encoder
	taken   chan []api.TakenAddr

	mu   sync.Mutex
	last said
}

// link returns n hosts on one local network. The first host has the IP addresses 192.0.2.1 and 2001:db8::1,
// and the others are numbered consecutively.
func link(t *testing.T, n int) (hosts []*host) {
	t.Helper()
	testenv.Need(t, nettest.Namespace)
	nettest.Switch(t, "lan")
	for i := 1; i <= n; i++ {
		h := &host{t: t, ns: nettest.NewNS(t), taken: make(chan []api.TakenAddr, 1)}
		h.ns.Plug("lan", fmt.Sprint("cable", i), netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", i)), 1500)
		h.run(fmt.Sprintf("ip addr add 2001:db8::%d/64 dev eth0 nodad", i))
		hosts = append(hosts, h)
	}
	return hosts
}

// run runs a command on the host.
func (h *host) run(command string) string {
	h.t.Helper()
	var out []byte
	h.ns.Must(func() (err error) {
		if out, err = exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, out)
		}
		return nil
	})
	return string(out)
}

// start starts the host's test daemon, which has not received any state from the managers yet.
func (h *host) start() {
	h.t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), daemonEnv+"="+h.command)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	h.ns.Must(cmd.Start)
	h.orders, h.process = json.NewEncoder(in), cmd.Process
	var reader sync.WaitGroup
	reader.Go(func() { h.listen(out) })
	h.kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		reader.Wait()
		_ = cmd.Wait()
	})
	h.t.Cleanup(h.kill)
}

func (h *host) signal(s os.Signal) {
	h.t.Helper()
	if err := h.process.Signal(s); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) listen(out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var s said
		switch err := json.Unmarshal(lines.Bytes(), &s); {
		case err != nil:
		case s.Probed:
			h.taken <- s.Taken
		default:
			h.mu.Lock()
			h.last = s
			h.mu.Unlock()
		}
	}
}

// want sends the daemon a state from the managers that assigns the given floating IPs to this host.
func (h *host) want(all ...netip.Prefix) { h.order(order{Addresses: all}) }

// probe makes the daemon probe the local network for the given IP addresses. The returned function waits for
// the result.
func (h *host) probe(all []netip.Prefix) func() []api.TakenAddr {
	h.order(order{Probe: all})
	return func() []api.TakenAddr { return <-h.taken }
}

func (h *host) order(o order) {
	h.t.Helper()
	if err := h.orders.Encode(o); err != nil {
		h.t.Fatal(err)
	}
}

// says reports whether the daemon reports the floating IP with a problem that contains the given text. If the
// text is "", the IP must be reported without a problem.
func (h *host) says(a netip.Prefix, problem string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, held := range h.last.Held {
		if held.Addr == a.Addr() {
			return strings.Contains(held.Problem, problem) && (problem != "") == (held.Problem != "")
		}
	}
	return false
}

// has reports whether the IP address is assigned to one of the host's interfaces. It starts no process,
// because tests poll it.
func (h *host) has(a netip.Prefix) bool {
	h.t.Helper()
	var all []net.Addr
	h.ns.Must(func() (err error) {
		all, err = net.InterfaceAddrs()
		return err
	})
	return slices.ContainsFunc(all, func(own net.Addr) bool { return strings.HasPrefix(own.String(), a.Addr().String()+"/") })
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !cond(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within %s: %s", patience, what)
		}
	}
}
