//go:build linux

package meshtest

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestUnlistedClients checks that tasks on the ingress network can connect to published ports, including on
// nodes that have not been told about these tasks and have no route to them.
func TestUnlistedClients(t *testing.T) { nettest.Parallel(t, testUnlistedClients) }

func testUnlistedClients(t *testing.T) {
	for name, filter := range map[string]int{"no reverse path check": 0, "strict": 1, "loose": 2} {
		t.Run(name, func(t *testing.T) { unlistedClients(t, ingress, filter) })
	}
	t.Run("encrypted", func(t *testing.T) {
		unlistedClients(t, func(n *api.Network) { ingress(n); encrypted(n) }, 1)
	})
}

func unlistedClients(t *testing.T, kind func(*api.Network), filter int) {
	b := newBed(t, 3)
	b.network("ing", "10.0.0.0/24", kind)
	one, two, three := b.nodes[0], b.nodes[1], b.nodes[2]
	for _, n := range b.nodes {
		n.sh(fmt.Sprintf("for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo %d > $f; done", filter))
	}
	client := b.idle(one, "ing", "10.0.0.11/24", "client")
	b.run(two, "ing", "10.0.0.12/24", "web")
	deaf := b.idle(two, "ing", "10.0.0.13/24", "deaf")
	two.tasks["ended"] = &api.Task{Networks: []api.Attachment{{NetworkID: "ing", Addr: netip.MustParsePrefix("10.0.0.14/24")}}}
	b.service("web", "ing", "10.0.0.100", 8080, "web")
	b.service("deaf", "ing", "10.0.0.101", 8081, "deaf")
	b.service("ended", "ing", "10.0.0.102", 8082, "ended")
	b.unlisted = map[string]bool{"client": true}
	b.sync()
	for _, proto := range []string{"tcp", "udp"} {
		one.want(client, proto, one.at(8080), "web 10.0.0.11")
		one.want(client, proto, "10.0.0.100:80", "web 10.0.0.11")
		one.want(client, proto, two.at(8080), "web 192.0.2.1")
		one.want(client, proto, three.at(8080), "web 192.0.2.1")
		one.refused(client, proto, one.at(8081))
	}
	one.refused(client, "tcp", one.at(8082)) // the host itself refuses this connection

	// The host must also send the client an ICMP error when the client's packets are too large.
	two.sh("ip link set $(ip -o route get 10.0.0.13 | grep -o 'shl[^ ]*') mtu 1000")
	sink := deaf.ListenUDP(":80")
	conn, err := dial(client, "udp", one.at(8081), patient)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	within(t, patient, "a large packet arrives", func() bool {
		_, _ = conn.Write(make([]byte, 1100))
		_ = sink.SetReadDeadline(time.Now().Add(silence))
		n, _, err := sink.ReadFrom(make([]byte, 2000))
		return err == nil && n == 1100
	})
}

// TestFalseSenders checks that a node drops tunnel packets with a spoofed source address. Another node must
// not use the IP address of one of the receiving node's own tasks, or an unknown IP address in a network in
// which every task has a route.
func TestFalseSenders(t *testing.T) { nettest.Parallel(t, testFalseSenders) }

func testFalseSenders(t *testing.T) {
	b := newBed(t, 2)
	b.network("ing", "10.0.0.0/24", ingress)
	b.network("a", "10.1.0.0/24", plain)
	one, two := b.nodes[0], b.nodes[1]
	web := b.idle(two, "ing", "10.0.0.12/24", "web")
	b.idle(two, "ing", "10.0.0.13/24", "other")
	guest := b.idle(two, "a", "10.1.0.12/24", "guest")
	b.sync()
	for _, tc := range []struct {
		from  string
		to    *task
		heard bool
	}{
		{"10.0.0.11", web, true}, // a legitimate source address, which proves that the test's packets are well-formed
		{"10.0.0.13", web, false},
		{"10.0.0.12", web, false},
		{"10.1.0.12", web, false},
		{"10.1.0.11", web, false},
		{"10.0.0.11", guest, false},
		{"10.1.0.11", guest, false},
	} {
		to := tc.to.addr.Addr().String()
		sink := tc.to.ListenUDP(to + ":7777")
		tunnel, err := dial(one.ns, "udp", two.at(4789), patient)
		if err != nil {
			t.Fatal(err)
		}
		wait := silence
		if tc.heard {
			wait = patient
		}
		for range 3 {
			_, _ = tunnel.Write(udpPacket(one.addr, two.addr, tc.from, to, 7777, "hello"))
		}
		_ = sink.SetReadDeadline(time.Now().Add(wait))
		if _, _, err := sink.ReadFrom(make([]byte, 100)); (err == nil) != tc.heard {
			t.Errorf("from %s to %s: %v", tc.from, to, err)
		}
		_, _ = tunnel.Close(), sink.Close()
	}
}

// TestRouteOfClient checks that a client's connections stay open while the node of the server task learns
// about the client and then forgets the client again. This must hold whichever side sends first, and across
// restarts of that node's daemon.
func TestRouteOfClient(t *testing.T) { nettest.Parallel(t, testRouteOfClient) }

func testRouteOfClient(t *testing.T) {
	b := newBed(t, 2)
	b.network("ing", "10.0.0.0/24", ingress)
	one, two := b.nodes[0], b.nodes[1]
	client := b.idle(one, "ing", "10.0.0.11/24", "client")
	web := b.idle(two, "ing", "10.0.0.12/24", "web")
	b.service("web", "ing", "10.0.0.100", 8080, "web")
	told := func(yes bool) {
		t.Helper()
		b.unlisted = map[string]bool{"client": !yes}
		b.sync()
	}
	restart := func(while string) {
		t.Helper()
		two.end()
		two.sh(while)
		two.begin()
	}
	streams, packets := web.Listen(":80"), web.ListenUDP(":80")
	lines := map[string]*line{}
	open := func(when string) {
		t.Helper()
		for _, first := range []string{"client", "task"} {
			lines[fmt.Sprintf("TCP opened %s, %s first", when, first)] = stream(t, client, one.at(8080), streams, first == "client")
			lines[fmt.Sprintf("UDP opened %s, %s first", when, first)] = exchange(t, client, one.at(8080), packets, first == "client")
		}
	}
	told(true)
	open("while it is told of the client")
	for _, step := range []struct {
		when string
		do   func()
	}{
		{"when it no longer is", func() { told(false) }},
		{"when it is told again", func() { told(true) }},
		{"after a restart", func() { restart("true"); told(false) }},
		{"after a restart without the mesh's rules", func() { restart("nft delete table ip shoal_lb"); told(false) }},
	} {
		step.do()
		for name, l := range lines {
			if err := l.works(); err != nil {
				t.Errorf("%s: %s: %v", step.when, name, err)
				delete(lines, name)
			}
		}
		open(step.when)
	}
}

// line is an open connection between a client and a task.
type line struct {
	client, task net.Conn
	clientFirst  bool
}

// works checks that data can be sent over the connection in both directions.
func (l *line) works() error {
	first, second := l.task, l.client
	if l.clientFirst {
		first, second = second, first
	}
	if err := crosses(first, second); err != nil {
		return err
	}
	return crosses(second, first)
}

func stream(t *testing.T, from place, at string, ln net.Listener, clientFirst bool) *line {
	t.Helper()
	client, err := dial(from, "tcp", at, patient)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	task, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = task.Close() })
	return &line{client, task, clientFirst}
}

func exchange(t *testing.T, from place, at string, task net.PacketConn, clientFirst bool) *line {
	t.Helper()
	client, err := dial(from, "udp", at, patient)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	_, _ = fmt.Fprintln(client, "hello")
	_ = task.SetReadDeadline(time.Now().Add(patient))
	_, with, err := task.ReadFrom(make([]byte, 64))
	if err != nil {
		t.Fatal(err)
	}
	return &line{client, talk{task, with}, clientFirst}
}

// talk adapts a UDP socket so that it acts as a connection to a single client.
type talk struct {
	net.PacketConn
	with net.Addr
}

func (c talk) Read(b []byte) (int, error) {
	n, _, err := c.ReadFrom(b)
	return n, err
}
func (c talk) Write(b []byte) (int, error) { return c.WriteTo(b, c.with) }
func (c talk) RemoteAddr() net.Addr        { return c.with }
