package floating

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

var families = map[string]netip.Prefix{"IPv4": netip.MustParsePrefix("192.0.2.10/24"), "IPv6": netip.MustParsePrefix("2001:db8::10/64")}

// each runs a test for both IPv4 and IPv6, with n hosts that run a daemon and one additional host that does not.
func each(t *testing.T, n int, test func(t *testing.T, a netip.Prefix, hosts []*host)) {
	for name, a := range families {
		t.Run(name, func(t *testing.T) {
			hosts := link(t, n+1)
			for _, h := range hosts[:n] {
				h.start()
			}
			test(t, a, hosts)
		})
	}
}

// both reports whether two hosts have the same floating IP at the same time. The first host is checked again,
// because the IP may have moved between the checks.
func both(one, two *host, a netip.Prefix) bool { return one.has(a) && two.has(a) && one.has(a) }

// neighbor returns the MAC address that the host's neighbor table has for an IP address.
func (h *host) neighbor(a netip.Prefix) string {
	fields := strings.Fields(h.run("ip neigh show " + a.Addr().String()))
	for i, f := range fields {
		if f == "lladdr" {
			return fields[i+1]
		}
	}
	return ""
}

func (h *host) mac() string { return strings.Fields(h.run("ip -br link show eth0"))[2] }

// TestMoves checks that a floating IP moves from one host to another, and that a client on the local network
// learns the new MAC address.
func TestMoves(t *testing.T) {
	each(t, 2, func(t *testing.T, a netip.Prefix, hosts []*host) {
		one, two, client := hosts[0], hosts[1], hosts[2]
		one.want(a)
		eventually(t, "the first host has it", func() bool { return one.says(a, "") && one.has(a) })
		client.send(a)
		eventually(t, "the client knows the first host", func() bool { return client.neighbor(a) == one.mac() })

		two.want(a) // Assign the floating IP to the second host before the first host is told to release it.
		one.want()
		for !two.has(a) {
			if both(one, two, a) {
				t.Fatal("two hosts have it")
			}
		}
		eventually(t, "the client knows the new holder", func() bool { return client.neighbor(a) == two.mac() })
		eventually(t, "nothing is wrong", func() bool { return two.says(a, "") })
		if one.has(a) {
			t.Error("the first host still has it")
		}
		// The host's outgoing connections must not use a floating IP as their source address, because the IP
		// may move.
		if out := two.run("ip route get " + client.own(a)); strings.Contains(out, "src "+a.Addr().String()+" ") {
			t.Errorf("it is the source of the host's own connections: %s", out)
		}
	})
}

// send sends a datagram to an IP address, which makes the host resolve the MAC address for it.
func (h *host) send(a netip.Prefix) {
	h.t.Helper()
	h.ns.Must(func() error {
		c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(a.Addr(), 9)))
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Write([]byte("hello"))
		return err
	})
}

// renewed waits until the daemon has extended the lifetime of a floating IP in the kernel.
func (h *host) renewed(a netip.Prefix) {
	h.t.Helper()
	left := func() time.Duration {
		_, text, _ := strings.Cut(h.run("ip -o addr show to "+a.Addr().String()), "valid_lft ")
		text, _, _ = strings.Cut(text, "ec")
		d, err := time.ParseDuration(text)
		if err != nil {
			h.t.Fatalf("%s has no lifetime: %v", a, err)
		}
		return d
	}
	eventually(h.t, "time passes", func() bool { return left() < lifetime-time.Second })
	eventually(h.t, "the lifetime is extended", func() bool { return left() >= lifetime-time.Second })
}

// own returns the host's own IP address in the same subnet as the given floating IP.
func (h *host) own(a netip.Prefix) string {
	for _, field := range strings.Fields(h.run("ip -o addr show dev eth0 scope global")) {
		if p, err := netip.ParsePrefix(field); err == nil && p.Addr().Is4() == a.Addr().Is4() && p.Masked() == a.Masked() {
			return p.Addr().String()
		}
	}
	return ""
}

// TestCutOff checks that a host that cannot reach the managers keeps its floating IP until another host claims it.
func TestCutOff(t *testing.T) { nettest.Parallel(t, testCutOff) }

func testCutOff(t *testing.T) {
	each(t, 2, func(t *testing.T, a netip.Prefix, hosts []*host) {
		one, two := hosts[0], hosts[1]
		one.want(a)
		eventually(t, "the first host has it", func() bool { return one.has(a) })
		one.order(order{Offline: true})
		one.renewed(a)
		two.want(a)
		eventually(t, "the second host has it", func() bool { return two.has(a) })
		if one.has(a) {
			t.Error("two hosts have it")
		}
		one.want()
		eventually(t, "nothing is wrong", func() bool { return two.says(a, "") })
	})
}

// TestKilled checks that a floating IP stays assigned after its daemon is killed for as long as a daemon
// restart takes, and no longer.
func TestKilled(t *testing.T) { nettest.Parallel(t, testKilled) }

func testKilled(t *testing.T) {
	if testing.Short() {
		t.Skip("waits until floating IPs expire")
	}
	hosts, four, six := link(t, 2), families["IPv4"], families["IPv6"]
	one, two := hosts[0], hosts[1]
	one.start()
	two.start()
	one.want(four, six)
	eventually(t, "the first host has them", func() bool { return one.says(four, "") && one.says(six, "") })
	one.kill()
	one.start() // The restarted daemon cannot reach any manager.
	one.renewed(four)
	one.renewed(six)

	// A suspended daemon cannot release its floating IPs, and when it resumes it does not know that they have moved.
	one.want(four, six)
	eventually(t, "the next daemon reports them", func() bool { return one.says(four, "") && one.says(six, "") })
	one.signal(syscall.SIGSTOP)
	two.want(four, six)
	for !two.has(four) || !two.has(six) {
		if both(one, two, four) || both(one, two, six) {
			t.Fatal("two hosts have an address")
		}
	}
	one.signal(syscall.SIGCONT)
	eventually(t, "the first host names the second", func() bool { return one.says(four, two.mac()) && one.says(six, two.mac()) })
	if one.has(four) || one.has(six) {
		t.Error("it has taken them back")
	}
}

// TestRepairs checks that a floating IP that was removed manually is added again, and that the host's own IP
// addresses are not touched.
func TestRepairs(t *testing.T) {
	each(t, 1, func(t *testing.T, a netip.Prefix, hosts []*host) {
		h := hosts[0]
		h.want(a)
		eventually(t, "the host has it", func() bool { return h.says(a, "") })
		single := netip.PrefixFrom(a.Addr(), a.Addr().BitLen()).String()
		h.run("ip addr del " + single + " dev eth0")
		eventually(t, "it is there again", func() bool { return h.has(a) })

		h.run("ip addr replace " + single + " dev eth0 valid_lft forever preferred_lft forever")
		eventually(t, "it is the host's own", func() bool { return h.says(a, "own network configuration") })
		h.want()
		eventually(t, "the managers do not want it any more", func() bool { return !h.says(a, "own network configuration") })
		if !h.has(a) {
			t.Error("an address of the host's own configuration was removed")
		}
	})
}

// TestTaken checks that a host does not take a floating IP while another machine uses it, and that the
// reported problem names that machine.
func TestTaken(t *testing.T) { nettest.Parallel(t, testTaken) }

func testTaken(t *testing.T) {
	each(t, 1, func(t *testing.T, a netip.Prefix, hosts []*host) {
		h, other := hosts[0], hosts[1]
		other.run("ip addr add " + a.String() + " dev eth0")
		if a.Addr().Is6() {
			eventually(t, "the other machine has it", func() bool { return !strings.Contains(other.run("ip addr show tentative"), a.Addr().String()) })
		}
		h.want(a)
		eventually(t, "the other machine is named", func() bool { return h.says(a, other.mac()) })
		if h.has(a) {
			t.Error("two machines have it")
		}
		other.run("ip addr del " + a.String() + " dev eth0")
		eventually(t, "it is free", func() bool { return h.says(a, "") && h.has(a) })
	})
}

// TestLostLink checks that a host whose network link is down releases its floating IPs, because it cannot
// detect whether another host takes them.
func TestLostLink(t *testing.T) {
	each(t, 1, func(t *testing.T, a netip.Prefix, hosts []*host) {
		h := hosts[0]
		h.want(a)
		eventually(t, "the host has it", func() bool { return h.says(a, "") })
		h.run("ip link set eth0 down")
		eventually(t, "it is gone", func() bool { return !h.has(a) && h.says(a, "no interface") })
		h.run("ip link set eth0 up; ip addr replace 2001:db8::1/64 dev eth0 nodad")
		eventually(t, "it is back", func() bool { return h.has(a) && h.says(a, "") })
	})
}

// TestCommand checks that the user's floating IP command receives the IP address and the node in its
// environment, and is retried until it succeeds.
func TestCommand(t *testing.T) {
	a, h := families["IPv4"], link(t, 1)[0]
	dir := t.TempDir()
	h.command = filepath.Join(dir, "moved")
	script := `#!/bin/sh
echo "$SHOAL_ADDRESS $SHOAL_NODE $SHOAL_NODE_ID $SHOAL_INTERFACE" >>` + dir + `/log
[ $(wc -l <` + dir + `/log) -gt 1 ] || { echo no credentials; exit 3; }
`
	if err := os.WriteFile(h.command, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	h.start()
	h.want(a)
	eventually(t, "the failure is reported", func() bool { return h.says(a, api.AddressCommandProblem("exit status 3")) })
	if h.says(a, "no credentials") {
		t.Error("the output of the command is reported to the managers")
	}
	eventually(t, "the second run succeeds", func() bool { return h.says(a, "") })
	log, err := os.ReadFile(filepath.Join(dir, "log"))
	if want := strings.Repeat("192.0.2.10/24 name id eth0\n", 2); err != nil || string(log) != want {
		t.Errorf("the command got %q, want %q (%v)", log, want, err)
	}
}

// TestProbe checks that hosts that probe an IP address at the same time find the machine that uses it, and do
// not mistake each other for that machine.
func TestProbe(t *testing.T) {
	hosts, four, six := link(t, 3), families["IPv4"], families["IPv6"]
	other := hosts[2]
	other.run("ip addr add " + four.String() + " dev eth0; ip addr add " + six.String() + " dev eth0 nodad")
	all := []netip.Prefix{netip.MustParsePrefix("192.0.2.11/24"), four, netip.MustParsePrefix("198.51.100.1/24"), netip.MustParsePrefix("2001:db8::11/64"), six}
	want := []api.TakenAddr{{Addr: four, Interface: "eth0", MAC: other.mac()}, {Addr: six, Interface: "eth0", MAC: other.mac()}}
	for _, h := range hosts[:2] {
		h.start()
	}
	// Retry until the other machine's network link is up.
	eventually(t, "the other machine is found", func() bool { return slices.Equal(hosts[0].probe(all)(), want) })
	for _, answer := range []func() []api.TakenAddr{hosts[0].probe(all), hosts[1].probe(all)} {
		if got := answer(); slices.ContainsFunc(got, func(a api.TakenAddr) bool { return !slices.Contains(want, a) }) {
			t.Errorf("taken: %v, want only %v", got, want)
		}
	}

	cloud := hosts[1]
	cloud.kill()
	cloud.command = "/bin/true"
	cloud.start()
	if got := cloud.probe(all)(); len(got) > 0 {
		t.Errorf("with a command, answers count: %v", got)
	}
}
