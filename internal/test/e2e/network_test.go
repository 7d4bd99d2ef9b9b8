package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// netBed is a cluster of three nodes with these global services. The third node runs no tasks of the last two:
//
//	web    on front, publishes 8080 through the mesh
//	db     on back, without a virtual address
//	both   on front and back, publishes 8181 through the mesh and 9090 on its node
//	inner  on open, which is attachable
//	shut   on shut, which is internal
type netBed struct {
	bed   *testbed.Bed
	h     *testbed.Host
	spots map[string][]spot // tasks by service, sorted by host
}

// firstTwoHosts is a placement constraint for services that need only a local and a remote task.
const firstTwoHosts = "node.hostname!=h3"

// spot is a container, with its host and its address on each network.
type spot struct {
	host  *testbed.Host
	id    string
	addrs map[string]string // by network
}

// name returns the container's hostname, which its server reports.
func (p spot) name() string { return p.id[:12] }

// TestNetworks checks that tasks that share a network reach each other by name, IP address and virtual IP on
// any node, and that other tasks cannot reach each other. Published ports must route to every task from every
// node, regardless of the tasks' networks, and tasks must see the client's IP address.
func TestNetworks(t *testing.T) {
	t.Parallel()
	b := &netBed{bed: swarmOf(t, 1, 2), spots: map[string][]spot{}}
	b.h = b.bed.Host(0)
	for _, args := range [][]string{{"front"}, {"back"}, {"--attachable", "open"}, {"--internal", "shut"}} {
		testbed.Must(t, b.h.Shoal(append([]string{"network", "create", "-d", "overlay", "--ipv6"}, args...)...))
	}
	services := map[string][]string{
		"web":   {"--network", "name=front,alias=www", "--publish", "8080:80", "--publish", "8080:80/udp"},
		"db":    {"--network", "back", "--endpoint-mode", "dnsrr"},
		"both":  {"--network", "front", "--network", "back", "--publish", "8181:80", "--publish", "8181:80/udp", "--publish", "mode=host,target=80,published=9090", "--publish", "mode=host,target=80,published=9090,protocol=udp"},
		"inner": {"--network", "open", "--publish", "mode=host,target=80", "--constraint", firstTwoHosts},
		"shut":  {"--network", "shut", "--constraint", firstTwoHosts},
	}
	for name, args := range services {
		create(t, b.h, append(append([]string{"-d", "--name", name, "--mode", "global"}, args...), testbed.WebV1)...)
	}
	for name, n := range map[string]int{"web": 3, "db": 3, "both": 3, "inner": 2, "shut": 2} {
		testbed.Eventually(t, patience, running(t, b.h, name, n))
		b.spots[name] = b.find(t, name)
	}
	// The tests below query all nodes, so every node must already know all
	// services.
	b.settled(t)

	t.Run("names", b.names)
	t.Run("published", b.published)
	t.Run("published beside the engine's bridge", b.besideBridge)
	t.Run("a wide range of ports", b.wideRange)
	t.Run("published by a number of the node's", b.chosen)
	t.Run("isolation", b.isolation)
	t.Run("clients that a service allows", b.allowFrom)
	t.Run("a way out", b.wayOut)
	t.Run("attachable", b.attachable)
	t.Run("networks of a service change", b.moved)
	t.Run("another ingress network", b.ingress)
	t.Run("removal", b.removal)
}

func (b *netBed) find(t *testing.T, service string) []spot {
	t.Helper()
	return spotsOf(t, b.bed, service)
}

// spotsOf returns the tasks of a service, sorted by host. The first host must
// be a manager.
func spotsOf(t *testing.T, bed *testbed.Bed, service string) (all []spot) {
	t.Helper()
	c, err := bed.Host(0).API()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	nodes, err := c.NodeList(t.Context(), swarm.NodeListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]string{}
	for _, n := range nodes {
		names[n.ID] = n.Description.Hostname
	}
	for _, task := range tasks(t, bed.Host(0), service) {
		h, err := bed.Lookup(names[task.NodeID])
		if err != nil {
			t.Fatal(err)
		}
		p := spot{host: h, id: containerOf(task), addrs: map[string]string{}}
		for _, at := range task.NetworksAttachments {
			if len(at.Addresses) == 0 {
				continue // a network that the engine manages has no address from the cluster
			}
			p.addrs[at.Network.Spec.Name] = netip.MustParsePrefix(at.Addresses[0]).Addr().String()
		}
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b spot) int { return strings.Compare(a.host.Name, b.host.Name) })
	return all
}

// vip returns a service's virtual IP on a network.
func (b *netBed) vip(t *testing.T, name, network string) string {
	t.Helper()
	id := inspectClusterNetwork(t, b.h, network).ID
	for _, v := range service(t, b.h, name).Endpoint.VirtualIPs {
		if v.NetworkID == id {
			return netip.MustParsePrefix(v.Addr).Addr().String()
		}
	}
	t.Fatalf("%s has no virtual address on %s", name, network)
	return ""
}

// inspectClusterNetwork returns a network from shoal's API.
func inspectClusterNetwork(t *testing.T, h *testbed.Host, name string) network.Inspect {
	t.Helper()
	c, err := h.API()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	n, err := c.NetworkInspect(t.Context(), name, network.InspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// sameByIPv6 checks that a name resolves to the IPv6 addresses that correspond to its IPv4 addresses.
func sameByIPv6(t *testing.T, name string, v4 []string, got webapp.Reply) {
	t.Helper()
	var ends []string
	for _, n := range got.Names {
		b := netip.MustParseAddr(n).As16()
		ends = append(ends, netip.AddrFrom4([4]byte(b[12:])).String())
	}
	slices.Sort(ends)
	if !slices.Equal(ends, v4) {
		t.Errorf("%s: IPv6 addresses %v %s, want those of %v", name, got.Names, got.Error, v4)
	}
}

// settled waits until every task can resolve all tasks of its own service, and
// reach the service by name.
func (b *netBed) settled(t *testing.T) {
	t.Helper()
	for name, network := range map[string]string{"web": "front", "both": "back", "db": "back", "inner": "open", "shut": "shut"} {
		want := addresses(b.spots[name], network)
		for _, p := range b.spots[name] {
			testbed.Eventually(t, patience, func() error {
				r, err := p.talk(t, webapp.Question{"name", "tasks." + name + "." + network}, webapp.Question{"get", "http://" + name + "/"})
				if err != nil || !slices.Equal(r[0].Names, want) || r[1].Error != "" {
					return fmt.Errorf("%s on %s finds %v, want %v, and %s: %v", name, p.host.Name, r[0].Names, want, r[1].Error, err)
				}
				return nil
			})
		}
	}
}

func addresses(spots []spot, network string) (all []string) {
	for _, p := range spots {
		all = append(all, p.addrs[network])
	}
	slices.Sort(all)
	return all
}

// talk sends several requests from inside a container, using a single exec command.
func (p spot) talk(t *testing.T, questions ...webapp.Question) ([]webapp.Reply, error) {
	t.Helper()
	in, err := json.Marshal(questions)
	if err != nil {
		t.Fatal(err)
	}
	r := p.host.Exec(t.Context(), bytes.NewReader(in), p.id, "webapp", "talk")
	replies := make([]webapp.Reply, len(questions))
	if err := r.Err(); err != nil {
		return replies, err
	}
	if err := json.Unmarshal([]byte(r.Stdout), &replies); err != nil || len(replies) != len(questions) {
		return make([]webapp.Reply, len(questions)), fmt.Errorf("%d replies to %d questions: %w", len(replies), len(questions), err)
	}
	return replies, nil
}

// must is like talk, but an error fails the test.
func (p spot) must(t *testing.T, questions ...webapp.Question) []webapp.Reply {
	t.Helper()
	r, err := p.talk(t, questions...)
	if err != nil {
		t.Fatalf("in %s on %s: %v", p.name(), p.host.Name, err)
	}
	return r
}

// talkFromAll sends the same requests from several containers at the same time, and returns the replies by container.
// It suits requests that are expected to time out. One command sends only eight requests at a time, so it runs as
// many commands as it takes for all timeouts to overlap.
func talkFromAll(t *testing.T, from []spot, questions ...webapp.Question) ([][]webapp.Reply, error) {
	t.Helper()
	const perCommand = 8
	replies := make([][]webapp.Reply, len(from))
	var commands errgroup.Group
	for i, p := range from {
		replies[i] = make([]webapp.Reply, len(questions))
		for start := 0; start < len(questions); start += perCommand {
			commands.Go(func() error {
				part, err := p.talk(t, questions[start:min(start+perCommand, len(questions))]...)
				copy(replies[i][start:], part)
				return err
			})
		}
	}
	return replies, commands.Wait()
}

// allBlocked fails the test if any of the requests from any of the containers succeeds.
func allBlocked(t *testing.T, from []spot, questions ...webapp.Question) {
	t.Helper()
	replies, err := talkFromAll(t, from, questions...)
	if err != nil {
		t.Fatal(err)
	}
	for i, p := range from {
		for j, r := range replies[i] {
			if r.Error == "" {
				t.Errorf("%v succeeds from %s %v on %s: %+v", questions[j], p.name(), p.addrs, p.host.Name, r.Report)
			}
		}
	}
}

func (b *netBed) names(t *testing.T) {
	web, db, both := b.spots["web"], b.spots["db"], b.spots["both"]
	vip := b.vip(t, "web", "front")
	type want struct {
		question, of string
		names        []string // nil if the name must not resolve
	}
	for _, c := range []struct {
		from  spot
		wants []want
	}{
		{web[1], []want{
			{"name", "web", []string{vip}},
			{"name", "www", []string{vip}},
			{"name", "web.front", []string{vip}},
			{"name", "tasks.www", addresses(web, "front")},
			{"name", "both", []string{b.vip(t, "both", "front")}},
			{"name", web[2].name(), []string{web[2].addrs["front"]}},
			{"addr", vip, []string{"web.front."}},
			{"name", "db", nil},
			{"name", "tasks.db", nil},
			{"name", "both.back", nil},
			{"name", db[0].name(), nil},
			{"name", "inner", nil},
			{"addr", db[0].addrs["back"], nil},
		}},
		{both[2], []want{
			{"name", "web", []string{vip}},
			{"name", "both.back", []string{b.vip(t, "both", "back")}},
			{"name", "db", addresses(db, "back")},
			{"name", "tasks.db.back", addresses(db, "back")},
			{"name", "shut", nil},
		}},
	} {
		var questions []webapp.Question
		for _, w := range c.wants {
			questions = append(questions, webapp.Question{w.question, w.of})
		}
		var questions6 []webapp.Question
		var wants6 []want
		for i, r := range c.from.must(t, questions...) {
			w := c.wants[i]
			if !slices.Equal(r.Names, w.names) || (w.names == nil) != (r.Error != "") {
				t.Errorf("%s %s: %v %s, want %v", w.question, w.of, r.Names, r.Error, w.names)
			}
			if w.question == "name" {
				questions6 = append(questions6, webapp.Question{"name6", w.of})
				wants6 = append(wants6, w)
			}
		}
		for i, r := range c.from.must(t, questions6...) {
			sameByIPv6(t, wants6[i].of, wants6[i].names, r)
		}
	}
	// A reverse DNS lookup of a task's IP address must return the names of the task and its network.
	got := both[0].must(t, webapp.Question{"addr", db[1].addrs["back"]})[0]
	if len(got.Names) != 1 || !strings.HasPrefix(got.Names[0], "db.") || !strings.HasSuffix(got.Names[0], ".back.") {
		t.Errorf("the name of a task's address: %v %s", got.Names, got.Error)
	}

	// A stopped container must disappear from DNS at once, long before its
	// replacement appears.
	dead := db[1]
	testbed.Must(t, dead.host.EngineDocker("kill", dead.id))
	testbed.Eventually(t, patience, func() error {
		r := both[0].must(t, webapp.Question{"name", "db"})[0]
		if slices.Contains(r.Names, dead.addrs["back"]) {
			return fmt.Errorf("db is still at %s, among %v", dead.addrs["back"], r.Names)
		}
		return nil
	})
	testbed.Eventually(t, patience, func() error {
		if err := running(t, b.h, "db", 3)(); err != nil {
			return err
		}
		b.spots["db"] = b.find(t, "db")
		want := addresses(b.spots["db"], "back")
		if r := both[0].must(t, webapp.Question{"name", "db"})[0]; !slices.Equal(r.Names, want) {
			return fmt.Errorf("db is at %v, want %v", r.Names, want)
		}
		return nil
	})
	if slices.Contains(addresses(b.spots["db"], "back"), dead.addrs["back"]) {
		t.Error("the address of a task that just ended was given out again")
	}
}

// removal checks that a network that is in use cannot be removed. Removing an unused network must leave
// nothing behind, even on a node whose daemon or engine was down at the time.
func (b *netBed) removal(t *testing.T) {
	refused(t, b.h.Shoal("network", "rm", "front"), "network front is in use by service")
	h2, h3 := b.bed.Host(1), b.bed.Host(2)
	if err := h2.StopShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := h3.KillEngine(t.Context()); err != nil {
		t.Fatal(err)
	}
	_ = b.h.Shoal("service", "rm", "both") // The subtest of another ingress network may have removed this service.
	testbed.Must(t, b.h.Shoal("service", "rm", "web", "db", "inner", "shut"))
	testbed.Must(t, b.h.Shoal("network", "rm", "front", "back", "open", "shut"))
	b.gone(t, b.h)
	if err := h2.StartShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := h3.StartEngine(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.gone(t, h2)
	b.gone(t, h3)
}

// gone waits until all of the test's networks have been removed from a host.
func (b *netBed) gone(t *testing.T, h *testbed.Host) {
	t.Helper()
	began := time.Now()
	testbed.Eventually(t, patience, func() error {
		r := h.EngineDocker("network", "ls", "--format", "{{.Name}}")
		if err := r.Err(); err != nil {
			return err
		}
		for _, n := range lines(r.Stdout) {
			if slices.Contains([]string{"front", "back", "open", "shut"}, n) {
				return fmt.Errorf("the engine of %s still has %s", h.Name, n)
			}
		}
		for _, r := range lines(testbed.Must(t, h.Run(t.Context(), "ip", "-4", "route", "show", "proto", "83"))) {
			if !strings.Contains(r, " 10.99.0.0/24 ") { // the route of the ingress network may remain
				return fmt.Errorf("%s still has the route %s", h.Name, r)
			}
		}
		return nil
	})
	t.Logf("%s: gone after %s", h.Name, time.Since(began).Round(time.Millisecond))
}
