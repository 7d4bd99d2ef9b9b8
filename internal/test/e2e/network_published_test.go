package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Each request is repeated at least minTries times, and then until all tasks have answered, up to maxTries times.
// The chance that a given one of three tasks is not chosen in maxTries is one in ten million.
const (
	minTries = 10
	maxTries = 40
)

// published sends TCP and UDP requests from every kind of client to the published ports of every node. All
// tasks must answer and must see the client's IP address. For a port in host mode, only the task on the
// addressed node must answer.
func (b *netBed) published(t *testing.T) {
	for i, target := range b.bed.Hosts() {
		for _, port := range []string{"8080", "8181", "9090"} {
			client := b.bed.Client()
			v4, v6 := target.IP.String(), "["+target.IPv6().String()+"]"
			b.fromHost(t, client, v4, port, target, client.IP.String())
			b.fromHost(t, client, v6, port, target, client.IPv6().String())
			next := b.bed.Host((i + 1) % len(b.bed.Hosts()))
			for _, h := range []*testbed.Host{target, next} {
				b.fromHost(t, h, v4, port, target, h.IP.String())
				if h == target {
					b.fromHost(t, h, "127.0.0.1", port, target, h.IP.String())
					b.fromHost(t, h, "[::1]", port, target, h.IPv6().String())
				}
				b.fromHost(t, h, v6, port, target, h.IPv6().String())
			}
		}
	}
	// One task of each service sends requests, each from a different node.
	// TestNodes in network/netkit/meshtest tries all pairs of nodes.
	for i, service := range []string{"web", "db", "both"} {
		b.fromTask(t, b.spots[service][i])
	}
}

// besideBridge tests published ports of tasks that are also on their engine's
// default bridge.
func (b *netBed) besideBridge(t *testing.T) {
	create(t, b.h, "-d", "--name", "bridged", "--mode", "global", "--constraint", firstTwoHosts,
		"--network", "bridge", "--network", "back", "--publish", "8097:80", "--publish", "8097:80/udp", testbed.WebV1)
	testbed.Eventually(t, patience, running(t, b.h, "bridged", 2))
	b.spots["bridged"] = b.find(t, "bridged")
	client := b.bed.Client()
	for _, target := range b.bed.Hosts() {
		testbed.Eventually(t, patience, func() error { // retry until the node has learned about the service
			_, err := client.Get("http://" + target.IP.String() + ":8097/")
			return err
		})
		b.fromHost(t, client, target.IP.String(), "8097", target, client.IP.String())
	}
	testbed.Must(t, b.h.Shoal("service", "rm", "bridged"))
}

// wideRange tests a range of ports that fits into a Raft entry only as one item.
func (b *netBed) wideRange(t *testing.T) {
	create(t, b.h, "-d", "--name", "ranged", "--publish", "20000-22000:80/udp", testbed.WebV1)
	testbed.Eventually(t, patience, running(t, b.h, "ranged", 1))
	for _, target := range b.bed.Hosts() {
		for _, port := range []string{"20000", "22000"} {
			testbed.Eventually(t, patience, func() error {
				_, err := b.bed.Client().AskUDP(target.IP.String()+":"+port, "hello", 2*time.Second)
				return err
			})
		}
	}
	testbed.Must(t, b.h.Shoal("service", "rm", "ranged"))
}

// chosen tests host-mode ports that have no published port number. The node must choose and report a port,
// and that port must still work after the daemon restarts.
func (b *netBed) chosen(t *testing.T) {
	client := b.bed.Client()
	for _, task := range tasks(t, b.h, "inner") {
		ports := task.Status.PortStatus.Ports
		if len(ports) != 1 || ports[0].TargetPort != 80 || ports[0].PublishedPort == 0 || ports[0].PublishMode != swarm.PortConfigPublishModeHost {
			t.Fatalf("%s says that it publishes %+v", task.ID, ports)
		}
		i := slices.IndexFunc(b.spots["inner"], func(p spot) bool { return p.id == containerOf(task) })
		p := b.spots["inner"][i]
		answers := func() error {
			a, err := client.Get(fmt.Sprintf("http://%s:%d/", p.host.IP, ports[0].PublishedPort))
			if err != nil || a.Hostname != p.name() || a.ClientIP() != client.IP.String() {
				return fmt.Errorf("port %d of %s: %q answers and sees %q, want %q and %q: %v", ports[0].PublishedPort, p.host.Name, a.Hostname, a.Client, p.name(), client.IP, err)
			}
			return nil
		}
		testbed.Eventually(t, patience, answers)
		restart(t, p.host)
		testbed.Eventually(t, patience, answers)
		testbed.Eventually(t, patience, func() error { // retry, because the killed daemon may have been the manager
			ps := b.h.Shoal("service", "ps", "--format", "{{.Ports}}", "--filter", "id="+task.ID, "inner")
			if want := fmt.Sprintf("*:%d->80/tcp", ports[0].PublishedPort); strings.TrimSpace(ps.Stdout) != want {
				return fmt.Errorf("service ps shows %q, want %q: %v", ps.Stdout, want, ps.Err())
			}
			return nil
		})
	}
}

// servers returns the tasks behind a published port, by hostname.
func (b *netBed) servers(port string) map[string]spot {
	service := map[string]string{"8080": "web", "8181": "both", "9090": "both", "8097": "bridged"}[port]
	out := map[string]spot{}
	for _, p := range b.spots[service] {
		out[p.name()] = p
	}
	return out
}

// fromHost sends requests from a host, over TCP and UDP.
func (b *netBed) fromHost(t *testing.T, from *testbed.Host, addr, port string, target *testbed.Host, self string) {
	t.Helper()
	var tcp, udp []webapp.Reply
	for !b.hasEnoughReplies(port, tcp) || !b.hasEnoughReplies(port, udp) {
		a, err := from.Get("http://" + addr + ":" + port + "/")
		tcp = append(tcp, replied(a.Report, err))
		rep, uerr := from.AskUDP(addr+":"+port, "hello", 2*time.Second)
		if udp = append(udp, replied(rep, uerr)); err != nil || uerr != nil {
			break // stop at the first failure, because further failures would only slow down the test
		}
	}
	what := fmt.Sprintf("from %s to %s:%s", from.Name, addr, port)
	b.judge(t, what+", TCP", port, from, target, self, tcp)
	b.judge(t, what+", UDP", port, from, target, self, udp)
}

// hasEnoughReplies reports whether a request to a port need not be repeated any more.
func (b *netBed) hasEnoughReplies(port string, replies []webapp.Reply) bool {
	seen := map[string]bool{}
	for _, r := range replies {
		seen[r.Hostname] = true
	}
	return len(replies) >= maxTries || len(replies) >= minTries && len(seen) >= b.wantedTasks(port)
}

// wantedTasks returns how many tasks must answer at one node's port. Port 9090 is published in host mode.
func (b *netBed) wantedTasks(port string) int {
	if port == "9090" {
		return 1
	}
	return len(b.servers(port))
}

func replied(rep webapp.Report, err error) webapp.Reply {
	r := webapp.Reply{Report: rep}
	if err != nil {
		r.Error = err.Error()
	}
	return r
}

// fromTask sends requests from inside a task to the published ports of all nodes. Through the task's own
// node, the servers see the task's IP address. Through other nodes, the servers see the IP address of the
// task's node, as for any container.
func (b *netBed) fromTask(t *testing.T, p spot) {
	t.Helper()
	type way struct {
		port, protocol string
		target         *testbed.Host
		question       webapp.Question
		replies        []webapp.Reply
	}
	var ways []*way
	for _, target := range b.bed.Hosts() {
		for _, port := range []string{"8080", "8181", "9090"} {
			at := target.IP.String() + ":" + port
			ways = append(ways,
				&way{port: port, protocol: "TCP", target: target, question: webapp.Question{"get", "http://" + at + "/"}},
				&way{port: port, protocol: "UDP", target: target, question: webapp.Question{"ask", at, "hello"}})
		}
	}
	for open := slices.Clone(ways); len(open) > 0; {
		var questions []webapp.Question
		for _, w := range open {
			questions = append(questions, slices.Repeat([]webapp.Question{w.question}, minTries)...)
		}
		for i, r := range p.must(t, questions...) {
			w := open[i/minTries]
			w.replies = append(w.replies, r)
		}
		open = slices.DeleteFunc(open, func(w *way) bool { return b.hasEnoughReplies(w.port, w.replies) })
	}
	for _, w := range ways {
		what := fmt.Sprintf("from %s on %s to %s:%s, %s", p.name(), p.host.Name, w.target.Name, w.port, w.protocol)
		self := ""
		if w.target != p.host || w.protocol == "UDP" && b.kin(p, w.port) {
			self = p.host.IP.String()
		}
		b.judge(t, what, w.port, p.host, w.target, self, w.replies, p)
	}
}

// kin reports whether a client task that publishes no port shares a network with the tasks behind a published
// port. Over UDP, these server tasks see the IP address of the client's node. Otherwise they would reply to
// the client directly, from an address that the client has not contacted.
func (b *netBed) kin(p spot, port string) bool {
	for _, s := range b.servers(port) {
		for network := range s.addrs {
			if p.addrs["ingress"] == "" && p.addrs[network] != "" {
				return true
			}
		}
	}
	return false
}

// judge checks which tasks answered and which client IP address they saw. self is the expected client
// address. "" means any of the requesting task's own addresses.
func (b *netBed) judge(t *testing.T, what, port string, from, target *testbed.Host, self string, replies []webapp.Reply, asker ...spot) {
	t.Helper()
	servers, seen := b.servers(port), map[string]bool{}
	for _, r := range replies {
		server, ok := servers[r.Hostname]
		if r.Error != "" || !ok {
			t.Errorf("%s: answered by %q: %s", what, r.Hostname, r.Error)
			return
		}
		seen[r.Hostname] = true
		saw, want := r.ClientIP(), []string{self}
		switch {
		case target == from && len(asker) > 0 && asker[0].id == server.id:
			want = []string{"169.254.1.1"} // the task reached itself
		case self == "":
			want = slices.Collect(maps.Values(asker[0].addrs))
		case from != b.bed.Client() && strings.Contains(self, ":"):
			want = append(want, netkit.NodeAddr6(from.IP).String()) // this IPv6 address represents the client host on all nodes
		case target != from && server.host == from && port != "9090":
			// A node drops incoming packets whose source is the node's own IP address.
			want = []string{target.IP.String()}
		}
		if !slices.Contains(want, saw) {
			t.Errorf("%s: %s on %s saw %s, want %v", what, r.Hostname, server.host.Name, saw, want)
			return
		}
		if port == "9090" && server.host != target {
			t.Errorf("%s: answered by a task of %s", what, server.host.Name)
		}
	}
	if want := b.wantedTasks(port); len(seen) != want {
		t.Errorf("%s: %d tasks answer, want %d", what, len(seen), want)
	}
}
