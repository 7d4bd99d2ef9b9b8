//go:build linux

package meshtest

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestHostPort checks that a port that a task publishes in host mode behaves like a port of the routing mesh.
func TestHostPort(t *testing.T) { eachVersion(t, hostPort) }

func hostPort(t *testing.T, v version) {
	h := newHostOf(t, v)
	h.network("a", "10.1.0.0/24", func(*api.Network) {})
	h.network("b", "10.2.0.0/24", func(*api.Network) {})
	web, other := h.run("a", "10.1.0.7/24"), h.run("b", "10.2.0.7/24")
	h.serve(web, "web")
	h.service("s1", "a", "10.1.0.5", 0, web)
	backend := &h.state.Endpoints["s1"].Backends[0]
	for _, proto := range []string{"tcp", "udp"} {
		backend.Ports = append(backend.Ports, api.Port{Protocol: proto, Target: 80, Published: 9090})
	}
	h.state.Tasks = map[string]*api.Assignment{backend.TaskID: {Task: &api.Task{Meta: api.Meta{ID: backend.TaskID}, NodeID: nodeID}, Revision: &api.Revision{}}}
	h.set()
	for _, proto := range []string{"tcp", "udp"} {
		h.want(h.client, proto, "192.0.2.1:9090", "web 192.0.2.2")
		h.want(self{}, proto, "192.0.2.1:9090", "web 192.0.2.1")
		h.want(self{}, proto, "127.0.0.1:9090", "web @192.0.2.1")
		h.want(other, proto, "192.0.2.1:9090", "web 10.2.0.7")
		h.want(web, proto, "192.0.2.1:9090", "web 169.254.1.1")
	}
	h.service("s1", "a", "10.1.0.5", 0) // remove the task from the service, so that the task gets no new connections
	h.set()
	h.refused(h.client, "tcp", "192.0.2.1:9090")
}

// TestDaemonPorts checks that containers cannot reach the shoal daemon's port on any node, but can reach
// other ports on the same hosts.
func TestDaemonPorts(t *testing.T) { nettest.Parallel(t, testDaemonPorts) }

func testDaemonPorts(t *testing.T) {
	h := newHost(t)
	h.network("a", "10.1.0.0/24", func(*api.Network) {})
	a := h.run("a", "10.1.0.7/24")
	h.state.Node = &api.Node{Meta: api.Meta{ID: nodeID}, DataPath: nodeAddr.String(), Addr: "192.0.2.1:2377"}
	h.state.Peers = map[string]api.Peer{"node2": {NodeID: "node2", Addr: "192.0.2.2:2377"}}
	h.set()
	for _, addr := range []string{"192.0.2.1:2377", "192.0.2.1:2378"} {
		ln := h.listenHere(addr)
		defer func() { _ = ln.Close() }()
	}
	away := task{NS: h.client}
	h.serveAt(&away, ":2377", "daemon")
	h.serveAt(&away, ":2378", "other")

	h.want(self{}, "tcp", "192.0.2.1:2377", "the host itself")
	h.want(self{}, "tcp", "192.0.2.2:2377", "daemon 192.0.2.1")
	h.want(self{}, "udp", "192.0.2.2:2377", "daemon 192.0.2.1")
	for _, addr := range []string{"192.0.2.1:2377", "192.0.2.2:2377"} {
		h.refused(a, "tcp", addr)
		// The kernel rate-limits ICMP errors, so the UDP request may time out instead of being refused.
		if got, err := getWithin(silence, a, "udp", addr); err == nil {
			t.Errorf("udp %s answers %q", addr, got)
		}
	}
	h.want(a, "tcp", "192.0.2.2:2378", "other 192.0.2.1")
	h.want(a, "udp", "192.0.2.2:2378", "other 192.0.2.1")
	h.want(a, "tcp", "192.0.2.1:2378", "the host itself")
}

// TestPublishedNamesPort checks that a service that publishes port 53 receives the traffic that is sent to
// this host's IP addresses. The service must not intercept the DNS queries of containers, or the host's
// queries to its own DNS server, whether or not the service has tasks.
func TestPublishedNamesPort(t *testing.T) { nettest.Parallel(t, testPublishedNamesPort) }

func testPublishedNamesPort(t *testing.T) {
	h := newHost(t)
	h.network("ing", "10.0.0.0/24", ingress)
	web, other := h.run("ing", "10.0.0.7/24"), h.run("ing", "10.0.0.9/24")
	h.serve(web, "web")
	h.service("s1", "ing", "10.0.0.5", 53, web)
	h.set()
	// a DNS query is dropped instead of refused, because clients retry and the daemon may be running again by then
	h.silent(other, "udp", "169.254.1.1:53")
	h.refused(other, "udp", "169.254.1.1:54")
	here := task{NS: nettest.Here(t)}
	h.serveAt(&here, "169.254.1.1:53", "names")
	h.serveAt(&here, "127.0.0.53:53", "resolver")
	undisturbed := func() {
		t.Helper()
		for _, proto := range []string{"tcp", "udp"} {
			h.want(other, proto, "169.254.1.1:53", "names 10.0.0.9")
			h.want(self{}, proto, "127.0.0.53:53", "resolver 127.0.0.1")
		}
	}
	undisturbed()
	for _, proto := range []string{"tcp", "udp"} {
		h.want(h.client, proto, "192.0.2.1:53", "web 192.0.2.2")
		h.want(other, proto, "192.0.2.1:53", "web 10.0.0.9")
		h.want(self{}, proto, "127.0.0.1:53", "web 192.0.2.1")
	}
	h.service("s1", "ing", "10.0.0.5", 53)
	h.set()
	h.refused(h.client, "tcp", "192.0.2.1:53")
	undisturbed()
}

// TestDaemonsPort checks that containers cannot reach the daemons of other nodes, but can reach tasks that
// listen on the same port number as the daemons.
func TestDaemonsPort(t *testing.T) {
	eachVersion(t, func(t *testing.T, v version) {
		h := newHostOf(t, v)
		h.network("a", "10.1.0.0/24", func(*api.Network) {})
		h.network("ing", "10.0.0.0/24", ingress)
		h.state.Peers = map[string]api.Peer{"node2": {NodeID: "node2", Addr: "192.0.2.2:2377"}}
		web, client, i := h.run("a", "10.1.0.7/24"), h.run("a", "10.1.0.8/24"), h.run("ing", "10.0.0.7/24")
		h.service("s", "a", "10.1.0.100", 0, web)
		h.service("i", "ing", "", 8080, i)
		for _, e := range h.state.Endpoints {
			for p := range e.Ports {
				e.Ports[p].Target = 2377
			}
		}
		h.set()
		for name, c := range map[string]*task{"web": web, "i": i, "daemon": {NS: h.client}} {
			if v == ipv6 {
				h.serveAt(c, "[::]:2377", name)
			} else {
				h.serveAt(c, ":2377", name)
			}
		}
		for _, proto := range []string{"tcp", "udp"} {
			h.want(client, proto, "10.1.0.7:2377", "web 10.1.0.8")
			h.want(client, proto, "10.1.0.100:2377", "web 10.1.0.8")
			h.want(client, proto, "192.0.2.1:8080", "i 10.1.0.8")
			h.refused(client, proto, "192.0.2.2:2377")
		}
	})
}

// TestSmallMTU covers an MTU between nodes that is too small for IPv6. IPv6 clients are then served only by
// tasks on the node that they connect to, and are refused if that node has no tasks.
func TestSmallMTU(t *testing.T) { nettest.Parallel(t, testSmallMTU) }

func testSmallMTU(t *testing.T) {
	b := newBedOf(t, ipv6, 2)
	b.network("ing", "10.0.0.0/24", ingress)
	one, two := b.nodes[0], b.nodes[1]
	for _, n := range b.nodes {
		n.sh("ip link set eth0 mtu 1300")
	}
	b.run(one, "ing", "10.0.0.11/24", "web1")
	b.run(two, "ing", "10.0.0.12/24", "web2")
	b.service("both", "ing", "10.0.0.101", 8081, "web1", "web2")
	b.service("far", "ing", "10.0.0.102", 8082, "web2")
	b.sync()
	for range 10 {
		one.want(b.client, "tcp", one.at(8081), "web1 "+clientAddr)
		two.want(b.client, "udp", two.at(8081), "web2 "+clientAddr)
	}
	one.refused(b.client, "tcp", one.at(8082))
	two.want(b.client, "tcp", two.at(8082), "web2 "+clientAddr)

	for _, n := range b.nodes {
		n.sh("ip link set eth0 mtu 1500")
	}
	for _, n := range b.nodes {
		within(t, patient, "the tunnel grows", func() bool {
			b.sync()
			return strings.Contains(n.sh("ip link show shoal0"), "mtu 1450")
		})
	}
	b.sync()
	one.want(b.client, "tcp", one.at(8082), "web2 "+clientAddr)
}
