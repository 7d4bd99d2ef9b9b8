package floating

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/network/netkit/nettest"
)

// daemonEnv makes the test binary a daemon that only has a Holder: it has to be a process of its own to be in another
// network namespace, and to be killed.
const daemonEnv = "SHOAL_FLOATING_DAEMON"

func TestMain(m *testing.M) {
	if command, ok := os.LookupEnv(daemonEnv); ok {
		serve(command)
		return
	}
	nettest.Main(m)
}

// order is what the managers tell a daemon: their state, or nothing any more.
type order struct {
	Offline   bool
	Addresses []netip.Prefix
	Probe     []netip.Prefix // a question instead
}

// said is what a daemon reports.
type said struct {
	Host   []api.HostAddr
	Held   []api.HeldAddr
	Probed bool // it is the answer to a question instead
	Taken  []api.TakenAddr
}

// serve follows the orders on standard input until it is killed.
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
			return // the test has ended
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

// host is a machine on the link.
type host struct {
	t       *testing.T
	ns      *nettest.NS
	command string // for changes of addresses
	kill    func()
	process *os.Process
	orders  *json.Encoder
	taken   chan []api.TakenAddr

	mu   sync.Mutex
	last said
}

// link returns hosts on one link, with the addresses 192.0.2.1 and 2001:db8::1, and so on.
func link(t *testing.T, n int) (hosts []*host) {
	t.Helper()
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

// start starts the daemon, which has heard nothing of the managers.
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

// want sends a state of the managers.
func (h *host) want(all ...netip.Prefix) { h.order(order{Addresses: all}) }

// probe has the daemon ask the link; the function waits for its answer.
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

// says reports whether the daemon reports an address with a problem that contains a text, or without one if it is "".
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

// has reports whether the host has an address.
func (h *host) has(a netip.Prefix) bool {
	return strings.Contains(h.run("ip -o addr show"), " "+a.Addr().String()+"/")
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !cond(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within %s: %s", patience, what)
		}
	}
}
