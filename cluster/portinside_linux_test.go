package cluster

import (
	"net"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/ca"
)

func TestPortListensInside(t *testing.T) {
	home := newAuthority(t, "c1")
	server := startPort(t, PortConfig{Credentials: home.issue("server", ca.RoleManager, time.Now()), InsideAddr: "127.0.0.2:0"})
	echo(t, server.Listener(ProtocolGossip), "hello")
	client := NewPort(PortConfig{Credentials: home.issue("client", ca.RoleWorker, time.Now())})
	addr := server.Addr().String()
	if host, _, err := net.SplitHostPort(addr); err != nil || host != "127.0.0.2" {
		t.Fatalf("the port's address is %s", addr)
	}
	conn, err := client.Dial(t.Context(), addr, ProtocolGossip, ca.Peer{})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got, err := says(conn); got != "hello" {
		t.Errorf("got %q, %v", got, err)
	}
}

// TestPortListensBeforeDeviceExists checks that a WireGuard device that fails to start does not stop the node.
func TestPortListensBeforeDeviceExists(t *testing.T) {
	sockets, err := NewPort(PortConfig{Addr: "127.0.0.1:0", InsideAddr: "198.19.0.7:0"}).listen(t.Context())
	if err != nil || len(sockets) != 2 {
		t.Fatalf("got %v, %v", sockets, err)
	}
	for _, socket := range sockets {
		if err := socket.Close(); err != nil {
			t.Error(err)
		}
	}
}
