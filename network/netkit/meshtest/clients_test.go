//go:build linux

package meshtest

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestAllowFrom checks that a task with the allow-from label accepts connections only from the services
// listed in the label, whether they are on the same node or another node, and whichever address they connect
// to.
func TestAllowFrom(t *testing.T) { nettest.Parallel(t, testAllowFrom) }

func testAllowFrom(t *testing.T) {
	t.Run("plain", func(t *testing.T) { allowFrom(t, func(*api.Network) {}) })
	t.Run("encrypted", func(t *testing.T) { allowFrom(t, encrypted) })
}

func allowFrom(t *testing.T, kind func(*api.Network)) {
	b := newBed(t, 2)
	b.network("ing", "10.0.0.0/24", ingress)
	b.network("back", "10.0.1.0/24", kind)
	b.specs = map[string]swarm.ServiceSpec{}
	here, there := b.nodes[0], b.nodes[1]
	spec := func(service, rule string, tasks ...string) {
		for _, name := range tasks {
			s := inOneStack(service)
			if rule != "" {
				s.Labels[api.AllowFromLabel] = rule
			}
			b.specs[name] = s
		}
	}
	db, db2 := b.run(here, "back", "10.0.1.10/24", "db1"), b.run(there, "back", "10.0.1.11/24", "db2")
	web, webAway := b.idle(here, "back", "10.0.1.20/24", "web1"), b.idle(there, "back", "10.0.1.21/24", "web2")
	other, otherAway := b.idle(here, "back", "10.0.1.30/24", "other1"), b.idle(there, "back", "10.0.1.31/24", "other2")
	shop := b.run(here, "ing", "10.0.0.10/24", "shop1")
	here.serveAt(shop, ":81", "hidden")
	guest, guestAway := b.idle(here, "ing", "10.0.0.20/24", "guest1"), b.idle(there, "ing", "10.0.0.21/24", "guest2")
	b.service("db", "back", "10.0.1.100", 0, "db1")
	b.service("shop", "ing", "10.0.0.100", 8080, "shop1")
	spec("db", "web", "db1", "db2")
	spec("web", "", "web1", "web2")
	spec("other", "", "other1", "other2")
	spec("shop", "none", "shop1")
	spec("guest", "", "guest1", "guest2")
	b.sync()

	refused := func(from place, at string) {
		t.Helper()
		if got, err := get(from, "tcp", at); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("tcp %s: got %q, %v; want a refusal", at, got, err)
		}
		if got, err := getWithin(silence, from, "udp", at); err == nil {
			t.Errorf("udp %s: got %q", at, got)
		}
	}
	for _, at := range []string{"10.0.1.10:80", "10.0.1.100:80"} {
		for _, proto := range []string{"tcp", "udp"} {
			here.want(web, proto, at, "db1 10.0.1.20")
			there.want(webAway, proto, at, "db1 10.0.1.21")
		}
		refused(other, at)
		refused(otherAway, at)
	}
	there.want(db2, "tcp", "10.0.1.10:80", "db1 10.0.1.11") // Replicas of the same service can reach each other.
	here.want(db, "tcp", "10.0.1.11:80", "db2 10.0.1.10")

	// Any client can reach the task's published ports, but not its other ports.
	here.want(b.client, "tcp", here.at(8080), "shop1 "+clientAddr)
	there.want(b.client, "tcp", there.at(8080), "shop1 "+clientAddr)
	here.want(guest, "tcp", here.at(8080), "shop1 10.0.0.20")
	there.want(guestAway, "tcp", there.at(8080), "shop1 10.0.0.21")
	for _, from := range []place{guest, guestAway} {
		refused(from, "10.0.0.10:81")
		refused(from, "10.0.0.100:81")
	}
	here.want(here.ns, "tcp", "10.0.0.10:81", "hidden 192.0.2.1") // The task's own host can always connect.

	// A task of a different service takes over the IP address of an allowed task.
	spec("other", "", "web2")
	b.sync()
	refused(webAway, "10.0.1.10:80")
	spec("web", "", "web2")
	b.sync()
	there.want(webAway, "tcp", "10.0.1.10:80", "db1 10.0.1.21")

	// Allow one service on a single port, and any client on another port.
	spec("db", "web:80,any:82", "db1")
	here.serveAt(db, ":81", "closed")
	here.serveAt(db, ":82", "open")
	b.sync()
	for _, from := range []place{web, webAway} {
		if _, err := get(from, "tcp", "10.0.1.100:80"); err != nil {
			t.Error(err)
		}
		refused(from, "10.0.1.100:81")
	}
	here.want(other, "tcp", "10.0.1.10:82", "open 10.0.1.30")

	// Open connections are cut when their permission is revoked, even if only the restricted task is still sending.
	pushed := db.Listen(":90")
	spec("db", "web,other", "db1")
	b.sync()
	for i, from := range []*task{web, webAway, other, otherAway} {
		client, err := dial(from, "tcp", "10.0.1.100:90", patient)
		if err != nil {
			t.Fatal(err)
		}
		server, err := pushed.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
		allowed := i < 2
		spec("db", "web", "db1")
		b.sync()
		speak, hear := server, client
		if i%2 == 0 {
			speak, hear = client, server
		}
		if err := crosses(speak, hear); allowed != (err == nil) {
			t.Errorf("client %d: allowed is %t, and an open connection: %v", i, allowed, err)
		}
		spec("db", "web,other", "db1")
		b.sync()
	}

	// When no task restricts its clients, the nftables table has no restricted task.
	for name := range b.specs {
		spec(b.specs[name].Name, "", name)
	}
	b.sync()
	there.want(otherAway, "tcp", "10.0.1.10:80", "db1 10.0.1.31")
	if out := here.sh("nft list set ip shoal_clients restricted"); out == "" || strings.Contains(out, "elements") {
		t.Errorf("restricted tasks are left:\n%s", out)
	}
}

// crosses returns an error unless data written at one end of a connection arrives at the other end.
func crosses(from, to net.Conn) error {
	if _, err := fmt.Fprintln(from, "still there"); err != nil {
		return err
	}
	if err := to.SetReadDeadline(time.Now().Add(patient / 10)); err != nil {
		return err
	}
	_, err := to.Read(make([]byte, 64))
	return err
}

// TestAllowFromWithLoopbackPort checks that publishing a port on 127.0.0.1 opens it to the nodes' own programs, but
// not to tasks that the allow-from label excludes.
func TestAllowFromWithLoopbackPort(t *testing.T) { nettest.Parallel(t, allowFromWithLoopbackPort) }

func allowFromWithLoopbackPort(t *testing.T) {
	b := newBed(t, 2)
	b.network("ing", "10.0.0.0/24", ingress)
	here, there := b.nodes[0], b.nodes[1]
	b.run(here, "ing", "10.0.0.10/24", "db1")
	others := []*task{b.idle(here, "ing", "10.0.0.20/24", "other1"), b.idle(there, "ing", "10.0.0.21/24", "other2")}
	b.specs = map[string]swarm.ServiceSpec{
		"db1": {Annotations: swarm.Annotations{Name: "db", Labels: map[string]string{api.AllowFromLabel: "none"}}},
	}
	b.service("db", "ing", "10.0.0.100", 8080, "db1")
	b.services["db"].HostIP = "127.0.0.1"
	b.services["db"].PutHostIPs()
	b.sync()

	for _, n := range b.nodes {
		n.want(n.ns, "tcp", "127.0.0.1:8080", "db1 "+n.addr.String())
	}
	for _, other := range others {
		if got, err := get(other, "tcp", "10.0.0.10:80"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("another service's task got %q, %v; want a refusal", got, err)
		}
	}
}
