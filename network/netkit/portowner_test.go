//go:build linux

package netkit_test

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

func TestPortOwner(t *testing.T) {
	for _, tc := range []struct{ network, addr string }{
		{"tcp4", "0.0.0.0:0"}, {"tcp4", "127.0.0.1:0"}, {"tcp", "[::]:0"},
	} {
		ln, err := net.Listen(tc.network, tc.addr)
		if err != nil {
			t.Fatal(err)
		}
		port := uint16(ln.Addr().(*net.TCPAddr).Port)
		owner, held, err := netkit.PortOwner("tcp", port)
		if err != nil || !held || owner.PID != os.Getpid() || !strings.Contains(owner.String(), "(pid ") {
			t.Errorf("%s %s: %v, %t, %v", tc.network, tc.addr, owner, held, err)
		}
		if _, held, _ := netkit.PortOwner("udp", port); held {
			t.Errorf("%s: a TCP listener counted for UDP", tc.addr)
		}
		_ = ln.Close()
		if o, held, err := netkit.PortOwner("tcp", port); held || err != nil {
			t.Errorf("%s after closing: %v, %v", tc.addr, o, err)
		}
	}
	pc, err := net.ListenPacket("udp4", "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = pc.Close() }()
	if o, held, err := netkit.PortOwner("udp", uint16(pc.LocalAddr().(*net.UDPAddr).Port)); err != nil || !held || o.PID != os.Getpid() {
		t.Errorf("udp: %v, %t, %v", o, held, err)
	}
}

// TestPortOwnerOnOtherLoopback checks that a port that is bound on another loopback address, such as
// 127.0.0.53, is not reported as in use, because the routing mesh does not use that address. This holds even
// if the address is explicitly assigned to the host.
func TestPortOwnerOnOtherLoopback(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	if out, err := exec.Command("ip", "addr", "add", "127.0.0.53/32", "dev", "lo").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	ln, err := net.Listen("tcp4", "127.0.0.53:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }()
	if o, held, err := netkit.PortOwner("tcp", uint16(ln.Addr().(*net.TCPAddr).Port)); held || err != nil {
		t.Errorf("a listener on 127.0.0.53 counted: %v, %v", o, err)
	}
}

// TestPortOwnerIgnoresClients checks that the source port of an outgoing connection is not reported as in use.
func TestPortOwnerIgnoresClients(t *testing.T) {
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }()
	c, err := net.Dial("tcp4", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	port := uint16(c.LocalAddr().(*net.TCPAddr).Port)
	if o, held, err := netkit.PortOwner("tcp", port); held || err != nil {
		t.Errorf("a client's port counted as held: %v, %v", o, err)
	}
}

// TestHeldPorts checks that HeldPorts lists exactly the ports for which PortOwner reports an owner.
func TestHeldPorts(t *testing.T) {
	held := func(protocol string, port uint16) bool {
		t.Helper()
		ports, err := netkit.HeldPorts(protocol, netkit.IPv4)
		if err != nil {
			t.Fatal(err)
		}
		_, owned, err := netkit.PortOwner(protocol, port)
		if listed := slices.Contains(ports, port); err != nil || listed != owned {
			t.Errorf("port %d/%s has an owner: %v, %v; it is listed: %v", port, protocol, owned, err, listed)
		}
		return owned
	}
	heldIPv6 := func(protocol string, port uint16) bool {
		t.Helper()
		_, owned, err := netkit.IPv6PortOwner(protocol, port)
		if err != nil {
			t.Fatal(err)
		}
		return owned
	}
	nettest.NewNS(t).Must(func() error {
		if ports, err := netkit.HeldPorts("tcp", netkit.IPv4, netkit.IPv6); len(ports) > 0 || err != nil {
			t.Errorf("in a new namespace: %v, %v", ports, err)
		}
		for at, by := range map[string]struct{ ipv4, ipv6 bool }{
			"0.0.0.0:7001": {true, false}, "127.0.0.1:7002": {true, false}, "[::]:7003": {true, true}, "127.0.0.53:7004": {}, "[::1]:7005": {false, true},
		} {
			want := by.ipv4
			version := "4" // without an explicit IP version, Go listens on both IPv4 and IPv6 for 0.0.0.0
			if at[0] == '[' {
				version = ""
			}
			ln, err := net.Listen("tcp"+version, at)
			if err != nil {
				return err
			}
			defer ln.Close()
			pc, err := net.ListenPacket("udp"+version, at)
			if err != nil {
				return err
			}
			defer pc.Close()
			port := netip.MustParseAddrPort(at).Port()
			if held("tcp", port) != want || held("udp", port) != want {
				t.Errorf("%s is held: %v, want %v", at, !want, want)
			}
			if heldIPv6("tcp", port) != by.ipv6 || heldIPv6("udp", port) != by.ipv6 {
				t.Errorf("%s is held on IPv6: %v, want %v", at, !by.ipv6, by.ipv6)
			}
			host := netip.MustParseAddrPort(at).Addr()
			if _, owned, err := netkit.PortOwner("tcp", port, netip.IPv6Loopback()); err != nil || owned != by.ipv6 {
				t.Errorf("%s, for a port on ::1 alone: %v, %v", host, owned, err)
			}
		}
		c, err := net.Dial("tcp", "127.0.0.1:7002")
		if err != nil {
			return err
		}
		defer c.Close()
		u, err := net.Dial("udp", "127.0.0.1:7002")
		if err != nil {
			return err
		}
		defer u.Close()
		if held("tcp", uint16(c.LocalAddr().(*net.TCPAddr).Port)) || held("udp", uint16(u.LocalAddr().(*net.UDPAddr).Port)) {
			t.Error("a client's port counts as held")
		}
		if held("sctp", 7001) {
			t.Error("a port of another protocol counts as held")
		}
		return nil
	})
}

func BenchmarkHeldPorts(b *testing.B) {
	for b.Loop() {
		for _, protocol := range []string{"tcp", "udp"} {
			if _, err := netkit.HeldPorts(protocol, netkit.IPv4); err != nil {
				b.Fatal(err)
			}
		}
	}
}
