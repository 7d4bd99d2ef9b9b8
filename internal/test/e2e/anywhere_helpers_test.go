package e2e

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// anywhere is a test cluster with a WireGuard network. Its first host is a manager with a public IP address.
// Tests determine the network paths by observing the traffic on the hosts' links, not from what shoal
// reports.
type anywhere struct {
	t     testing.TB
	bed   *testbed.Bed
	m     *testbed.Host
	sites map[*testbed.Host]*testbed.Site
}

// public is the NAT type of a host that is not behind a NAT router.
const public testbed.NAT = ""

const echoPort = 7007

// newAnywhere creates a cluster on a host with a public IP address. For each given NAT type it also creates
// one host in a separate site. These additional hosts have not joined the cluster yet.
func newAnywhere(t testing.TB, nats ...testbed.NAT) *anywhere {
	t.Helper()
	bed := testbed.Start(t, 1+len(nats))
	a := &anywhere{t: t, bed: bed, m: bed.Host(0), sites: map[*testbed.Host]*testbed.Site{}}
	for i, nat := range nats {
		if h := bed.Host(i + 1); nat != public {
			a.sites[h] = testbed.Behind(t, nat, h)
		}
	}
	for _, h := range bed.Hosts() {
		a.serveEcho(h)
	}
	testbed.Must(t, a.m.Shoal("swarm", "init", "--wireguard"))
	return a
}

func (a *anywhere) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// joinAll joins all other hosts as workers.
func (a *anywhere) joinAll() {
	a.t.Helper()
	for _, h := range a.bed.Hosts()[1:] {
		join(a.t, a.m, h, "worker")
	}
}

// slow adds 50 ms of delay and 2% packet loss between any two hosts, in each direction.
func (a *anywhere) slow() {
	a.t.Helper()
	_, seed := seeded(a.t)
	for i, h := range a.bed.Hosts() {
		if site := a.sites[h]; site != nil {
			h = site.Router()
		}
		a.must(h.Slow(testbed.Link{Delay: 25 * time.Millisecond, Loss: 0.01, Seed: seed + uint64(i)}))
	}
}

func (a *anywhere) faults(h *testbed.Host, f testbed.Faults) {
	a.t.Helper()
	a.must(a.sites[h].SetFaults(a.t.Context(), f))
}

// nft applies nftables rules on a host or router.
func (a *anywhere) nft(h *testbed.Host, rules string) {
	a.t.Helper()
	testbed.Must(a.t, h.RunInput(a.t.Context(), strings.NewReader(rules), "nft", "-f", "-"))
}

// inner returns a host's IP address in the WireGuard network.
func (a *anywhere) inner(h *testbed.Host) (addr netip.Addr, err error) {
	err = h.OnNetwork(func() error {
		device, err := net.InterfaceByName("shoalnet")
		if err != nil {
			return err
		}
		addrs, err := device.Addrs()
		if err != nil || len(addrs) == 0 {
			return fmt.Errorf("shoalnet of %s has no address: %w", h.Name, err)
		}
		addr = netip.MustParsePrefix(addrs[0].String()).Addr()
		return nil
	})
	return addr, err
}

func (a *anywhere) serveEcho(h *testbed.Host) {
	var conn *net.UDPConn
	a.must(h.OnNetwork(func() (err error) {
		conn, err = net.ListenUDP("udp4", &net.UDPAddr{Port: echoPort})
		return err
	}))
	var serving sync.WaitGroup
	serving.Go(func() {
		buf := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFromUDPAddrPort(buf)
			if err != nil {
				return
			}
			_, _ = conn.WriteToUDPAddrPort(buf[:n], from) // A failed write looks like packet loss to the sender.
		}
	})
	a.t.Cleanup(func() {
		_ = conn.Close()
		serving.Wait()
	})
}

// echoSize is the size in bytes of the datagrams that echo sends.
const echoSize = 1000

// echo sends a datagram through the WireGuard network every 5 ms. It calls enough with the round-trip time of
// each reply, and stops when enough returns true.
func (a *anywhere) echo(from, to *testbed.Host, within time.Duration, enough func(rtt time.Duration) bool) error {
	addr, err := a.inner(to)
	if err != nil {
		return err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithTimeout(a.t.Context(), within)
	defer cancel()
	conn, err := from.Dial(ctx, "udp", netip.AddrPortFrom(addr, echoPort).String())
	if err != nil {
		return err
	}
	begin := time.Now()
	sending.Go(func() {
		defer conn.Close()
		for buf := make([]byte, echoSize); ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			binary.BigEndian.PutUint64(buf, uint64(time.Since(begin)))
			_, _ = conn.Write(buf) // A failed write counts as packet loss.
		}
	})
	for buf := make([]byte, echoSize); ctx.Err() == nil; {
		if _, err := conn.Read(buf); err == nil && enough(time.Since(begin)-time.Duration(binary.BigEndian.Uint64(buf))) {
			return nil
		}
	}
	return fmt.Errorf("too few answers from %s to %s within %s", to.Name, from.Name, within)
}

// carrier returns a candidate host that relays the traffic between from and to, or nil if the traffic goes
// through none of the candidates. Each direction may use a different relay.
func (a *anywhere) carrier(from, to *testbed.Host, candidates ...*testbed.Host) (*testbed.Host, error) {
	const answers = 100
	received := func() (bytes []uint64) {
		for _, h := range candidates {
			traffic, err := h.Traffic()
			a.must(err)
			bytes = append(bytes, traffic.Received)
		}
		return bytes
	}
	before, n := received(), 0
	if err := a.echo(from, to, 5*time.Second, func(time.Duration) bool { n++; return n == answers }); err != nil {
		return nil, err
	}
	var found *testbed.Host
	for i, after := range received() {
		switch bytes := after - before[i]; {
		case bytes < answers*echoSize/2:
		case bytes >= answers*echoSize:
			found = candidates[i]
		default:
			return nil, fmt.Errorf("a part of the traffic between %s and %s passes %s: %d bytes", from.Name, to.Name, candidates[i].Name, bytes)
		}
	}
	return found, nil
}

// direct waits until the traffic between two hosts goes through none of the hosts in others. If others is
// empty, it defaults to the manager.
func (a *anywhere) direct(from, to *testbed.Host, others ...*testbed.Host) {
	a.t.Helper()
	if others == nil {
		others = []*testbed.Host{a.m}
	}
	testbed.Eventually(a.t, patience, func() error {
		via, err := a.carrier(from, to, others...)
		if via != nil {
			return fmt.Errorf("%s reaches %s through %s", from.Name, to.Name, via.Name)
		}
		return err
	})
}

// relayed waits until the traffic between two hosts goes through one of the given relays, and returns that relay.
func (a *anywhere) relayed(from, to *testbed.Host, relays ...*testbed.Host) (via *testbed.Host) {
	a.t.Helper()
	testbed.Eventually(a.t, patience, func() (err error) {
		if via, err = a.carrier(from, to, relays...); err == nil && via == nil {
			return fmt.Errorf("%s reaches %s without a relay", from.Name, to.Name)
		}
		return err
	})
	return via
}

// deployWeb creates the global service "web", which runs a task on every node and publishes port 8080.
func (a *anywhere) deployWeb(flags ...string) {
	a.t.Helper()
	testbed.Must(a.t, a.m.Shoal("network", "create", "-d", "overlay", "open"))
	create(a.t, a.m, append(flags, "--name", "web", "--mode", "global", "--network", "open", "--publish", "8080:80", testbed.WebV1)...)
}

// whole waits until all nodes are ready, all tasks of the service "web" are reachable through every node, and
// the manager can read the tasks' logs.
func (a *anywhere) whole() {
	a.t.Helper()
	hosts := a.bed.Hosts()
	testbed.Eventually(a.t, patience, func() error {
		states := a.m.Shoal("node", "ls", "--format", "{{.Status}}")
		if strings.Count(states.Stdout, "Ready") != len(hosts) {
			return fmt.Errorf("nodes: %s%s", states.Stdout, states.Stderr)
		}
		return running(a.t, a.m, "web", len(hosts))()
	})
	var names []string
	for _, h := range hosts {
		served(a.t, h, url(h, "8080"), len(hosts))
		names = append(names, "@"+h.Name)
	}
	shown(a.t, func() testbed.Result { return a.m.Shoal("service", "logs", "web") }, names...)
}

// byName waits until the tasks of the service "web" can reach each other by their DNS names.
func (a *anywhere) byName(t *testing.T, path string) {
	t.Helper()
	var questions []webapp.Question
	for _, task := range tasks(t, a.m, "web") {
		questions = append(questions, webapp.Question{"get", "http://web." + task.NodeID + "." + task.ID + path})
	}
	questions = append(questions, webapp.Question{"get", "http://web" + path})
	for _, from := range spotsOf(t, a.bed, "web") {
		testbed.Eventually(t, patience, func() error {
			replies, err := from.talk(t, questions...)
			for i, r := range replies {
				if r.Error != "" {
					return fmt.Errorf("%v on %s: %s", questions[i], from.host.Name, r.Error)
				}
			}
			return err
		})
	}
}

// request starts an endless streaming response from a task on one host to a client on another host. The
// returned function fails the test unless the stream is still running and no lines are missing.
func (a *anywhere) request(from, to *testbed.Host) (goesOn func()) {
	a.t.Helper()
	create(a.t, a.m, "--name", "far", "--constraint", "node.hostname=="+to.Name, "--publish", "8081:80", testbed.WebV1)
	served(a.t, from, url(from, "8081"), 1)
	resp, err := from.HTTP().Get("http://localhost:8081/stream?ms=20")
	a.must(err)
	a.t.Cleanup(func() { _ = resp.Body.Close() })
	begin, read, body := time.Now(), 0, bufio.NewScanner(resp.Body)
	return func() {
		a.t.Helper()
		defer time.AfterFunc(patience, func() { _ = resp.Body.Close() }).Stop()
		// Read up to a line that the server cannot have written yet, to prove that the stream is still running.
		for next := int(time.Since(begin)/(20*time.Millisecond)) + 10; read < next; {
			if read++; !body.Scan() || !strings.HasPrefix(body.Text(), fmt.Sprint(read, " ")) {
				a.t.Fatalf("line %d of the response from %s to %s: %q, %v", read, to.Name, from.Name, body.Text(), body.Err())
			}
		}
	}
}

// reboot restarts hosts at the same time and resets their kernel network state, as a real reboot would.
func (a *anywhere) reboot(hosts ...*testbed.Host) {
	a.t.Helper()
	const reset = `nft flush ruleset; for l in $(ls /sys/class/net); do [ $l = lo -o $l = eth0 ] || ip link del $l; done; conntrack -F`
	for _, h := range hosts {
		do(a.t, h.Crash)
		testbed.Must(a.t, h.Run(a.t.Context(), "sh", "-c", reset))
	}
	for _, h := range hosts {
		do(a.t, h.Boot)
	}
}
