//go:build linux

package meshtest

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// dialAsRouter connects with the firewall mark that the built-in reverse proxy sets on its sockets.
func dialAsRouter(from place, addr string) (c net.Conn, err error) {
	mark := netkit.RouterMark
	d := net.Dialer{Timeout: patient, Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, int(mark)) })
		return errors.Join(controlErr, err)
	}}
	err = from.Do(func() (err error) {
		c, err = d.Dial("tcp", addr)
		return err
	})
	return c, err
}

// tracksRouter reports whether the node's conntrack table has a connection from the node's own reverse proxy.
func (n *node) tracksRouter(source netip.Prefix) (found bool) {
	n.ns.Must(func() error {
		c, err := netkit.OpenConntrack()
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Delete([]netkit.FlowFilter{{}}, func(f netkit.Flow) bool {
			found = found || f.From != f.Asker && source.Contains(f.Asker)
			return false
		})
	})
	return found
}

// TestRouterAddress checks that tasks see connections from every node's reverse proxy as coming from one IP
// address range, including tasks that allow no clients. The proxy's connections must survive a restart of the
// daemons and a switch to the private range, and no other client may appear to come from that range.
func TestRouterAddress(t *testing.T) { nettest.Parallel(t, testRouterAddress) }

func testRouterAddress(t *testing.T) {
	for name, kind := range map[string]func(*api.Network){
		"plain":     ingress,
		"encrypted": func(n *api.Network) { ingress(n); encrypted(n) },
	} {
		t.Run(name, func(t *testing.T) { routerAddress(t, kind) })
	}
}

func routerAddress(t *testing.T, kind func(*api.Network)) {
	b := newBed(t, 2)
	home, other := b.nodes[0], b.nodes[1]
	b.network("ing", "10.55.0.0/24", kind)
	b.run(home, "ing", "10.55.0.11/24", "web")
	b.service("s", "ing", "10.55.0.101", 8081, "web")
	b.specs = map[string]swarm.ServiceSpec{"web": {Annotations: swarm.Annotations{Name: "web", Labels: map[string]string{api.AllowFromLabel: "none"}}}}
	b.sync()

	open := map[string]net.Conn{}
	connect := func(source string) {
		t.Helper()
		for i, n := range b.nodes {
			c, err := dialAsRouter(n.ns, "10.55.0.11:80")
			if err != nil {
				t.Fatalf("from %s: %v", n.id, err)
			}
			t.Cleanup(func() { _ = c.Close() })
			open[fmt.Sprintf("web %s.%d", source, i+1)] = c
		}
	}
	connect("169.254.66")
	b.adjust = func(s *api.NodeState) {
		s.PrivateSource = true
		s.AddrPools = []netip.Prefix{api.DefaultPool} // An encrypted network may now grow around the private range.
	}
	b.sync()
	connect("10.55.255")
	check := func() {
		t.Helper()
		for seen, c := range open {
			if got, err := ask(c, patient); got != seen {
				t.Errorf("got %q, %v; want %q", got, err, seen)
			}
		}
	}
	check()
	for _, n := range b.nodes {
		n.end()
		n.begin()
	}
	b.sync()
	for _, n := range b.nodes {
		// Check the conntrack entry directly. A lost entry would be recreated if the client sent the next
		// packet, but not if the task sent the next packet.
		if !n.tracksRouter(netkit.RouterRange) || !n.tracksRouter(api.PrivateSourceRange) {
			t.Errorf("%s has forgotten its router's connection", n.id)
		}
	}
	check()

	other.want(other.ns, "tcp", "10.55.0.11:80", "web "+other.addr.String())
	b.client.Must(func() error { return sh("ip addr add 169.254.66.9/16 dev eth0; ip addr add 169.254.9.9/16 dev eth0") })
	b.client.Must(func() error { return sh("ip addr add 10.55.255.9/32 dev eth0") })
	for _, n := range b.nodes {
		n.sh("ip route add 169.254.0.0/16 dev eth0") // many Linux distributions have this link-local route
		c, err := dialAs(b.client, "169.254.9.9", n.at(8081))
		if err != nil {
			t.Fatalf("by %s, a neighbor outside the range: %v", n.id, err)
		}
		_ = c.Close()
		n.sh("ip route add 10.55.255.9 dev eth0")
		for _, source := range []string{"169.254.66.9", "10.55.255.9"} {
			if c, err := dialAs(b.client, source, n.at(8081)); err == nil {
				_ = c.Close()
				t.Errorf("by %s, a neighbor reaches the task from %s", n.id, source)
			}
		}
	}
}
