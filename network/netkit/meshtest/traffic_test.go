//go:build linux

package meshtest

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

func portName(id lb.PortID) string { return fmt.Sprintf("%s %d", id.Protocol, id.Published) }

// traffic returns the traffic counters of a routing mesh, keyed by protocol and port.
func traffic(t *testing.T, m *lb.Mesh) map[string]lb.Traffic {
	t.Helper()
	counted, err := m.Traffic()
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]lb.Traffic{}
	for id, n := range counted {
		out[portName(id)] = n
	}
	return out
}

// TestTraffic checks that each connection through a published port is counted exactly once, wherever it comes
// from, and that other connections are not counted. Service changes and daemon restarts must not reset the
// counters.
func TestTraffic(t *testing.T) { eachVersion(t, trafficCounts) }

func trafficCounts(t *testing.T, v version) {
	h := newHostOf(t, v)
	h.network("ing", "10.0.0.0/24", ingress)
	web, other := h.run("ing", "10.0.0.7/24"), h.run("ing", "10.0.0.9/24")
	h.serve(web, "web")
	h.serve(other, "other")
	here := task{NS: nettest.Here(t)}
	h.serveAt(&here, "169.254.1.1:53", "names")
	h.service("s1", "ing", "10.0.0.5", 8080, web)
	h.service("s2", "ing", "10.0.0.6", 80, other) // publish port 80, which is also the port that clients use on virtual IPs
	h.service("s3", "ing", "10.0.0.8", 53)
	h.set()
	headers := uint64(20 + 8) // size of the IP and UDP headers
	if v == ipv6 {
		headers = 40 + 8
	}
	var received, sent uint64
	for _, proto := range []string{"tcp", "udp"} {
		for _, from := range []struct {
			place
			at string
		}{{h.client, "192.0.2.1"}, {self{}, "192.0.2.1"}, {self{}, "127.0.0.1"}, {other, "192.0.2.1"}, {web, "192.0.2.1"}} {
			said, err := get(from, proto, v.text(from.at+":8080"))
			if err != nil {
				t.Fatal(err)
			}
			if proto == "udp" {
				received, sent = received+headers+uint64(len("hello\n")), sent+headers+uint64(len(said+"\n"))
			}
		}
		h.want(other, proto, "10.0.0.5:80", "web 10.0.0.9") // a connection to a virtual IP, which is not counted
		h.want(other, proto, "10.0.0.7:80", "web 10.0.0.9") // a direct connection to the task, which is not counted
		h.want(other, proto, "169.254.1.1:53", "names 10.0.0.9")
		h.refused(h.client, proto, "192.0.2.1:53")
		// virtual IPs are reachable only from containers, not from the host
		if said, err := getWithin(silence, self{}, proto, v.text("10.0.0.5:8080")); err == nil {
			t.Errorf("%s: a virtual address answers its host %q", proto, said)
		}
	}
	want := map[string]lb.Traffic{
		"tcp 8080": {Opened: 5}, "udp 8080": {Opened: 5, Received: received, Sent: sent}, "tcp 80": {}, "udp 80": {}, "tcp 53": {Refused: 1}, "udp 53": {Refused: 1},
	}
	check := func(when string, m *lb.Mesh) {
		t.Helper()
		got := traffic(t, m)
		// A TCP connection consists of at least three packets from the client and two packets from the task.
		if tcp := got["tcp 8080"]; tcp.Received < 5*3*40 || tcp.Sent < 5*2*40 {
			t.Errorf("%s: of TCP, %+v is counted", when, tcp)
		} else {
			got["tcp 8080"] = lb.Traffic{Opened: tcp.Opened, Refused: tcp.Refused}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s: counted %+v, want %+v", when, got, want)
		}
	}
	check("at first", h.mesh)

	h.service("s1", "ing", "10.0.0.5", 8080, other)
	h.service("s3", "ing", "10.0.0.8", 53, web)
	h.service("s4", "ing", "10.0.0.10", 81, web)
	delete(h.state.Endpoints, "s2")
	h.set()
	delete(want, "tcp 80")
	delete(want, "udp 80")
	want["tcp 81"], want["udp 81"] = lb.Traffic{}, lb.Traffic{}
	check("after changes of services", h.mesh)

	h.network("more", "10.1.0.0/24", ingress)
	h.set()
	check("after a new network", h.mesh)

	h.mesh, _, _ = newMesh(notify.NewSet(), zaptest.NewLogger(t))
	h.set()
	check("after a restart of the daemon", h.mesh)
}

// TestTrafficOfNodes checks that a connection is counted only by the node through which the client entered
// the cluster.
func TestTrafficOfNodes(t *testing.T) { nettest.Parallel(t, testTrafficOfNodes) }

func testTrafficOfNodes(t *testing.T) {
	b := newBed(t, 2)
	b.network("ing", "10.0.0.0/24", ingress)
	b.run(b.nodes[1], "ing", "10.0.0.12/24", "web")
	b.service("s", "ing", "10.0.0.100", 8080, "web")
	b.sync()
	one, two := b.nodes[0], b.nodes[1]
	for _, proto := range []string{"tcp", "udp"} {
		for range 3 {
			one.want(b.client, proto, one.at(8080), "web "+clientAddr)
		}
		two.want(b.client, proto, two.at(8080), "web "+clientAddr)
		// this connection is routed back to the node that it came from
		one.want(two.ns, proto, one.at(8080), "web "+one.addr.String())
	}
	for n, want := range map[*node]uint64{one: 4, two: 1} {
		resp, err := n.control.Get("http://node/traffic")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		got := map[string]lb.Traffic{}
		if err := json.NewDecoder(resp.Body).Decode(&got); err != nil {
			t.Fatal(err)
		}
		for _, port := range []string{"tcp 8080", "udp 8080"} {
			if got[port].Opened != want {
				t.Errorf("%s, %s: %+v, want %d opened", n.id, port, got[port], want)
			}
		}
	}
}
