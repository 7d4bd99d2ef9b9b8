package membership

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// hostWith parses a description of a host's IP addresses, such as "eth0=192.0.2.2 eth1=198.51.100.7+lease".
// An address without a suffix is static.
func hostWith(text string) (system []local, flags map[netip.Addr]int) {
	flags = map[netip.Addr]int{}
	for word := range strings.FieldsSeq(text) {
		iface, rest, _ := strings.Cut(word, "=")
		ip, kind, _ := strings.Cut(rest, "+")
		addr := netip.MustParseAddr(ip)
		system = append(system, local{iface, addr})
		flags[addr] = map[string]int{"": unix.IFA_F_PERMANENT, "lease": 0, "tentative": unix.IFA_F_TENTATIVE}[kind]
	}
	return system, flags
}

func TestAddressTracker(t *testing.T) {
	type phase struct {
		seconds int
		host    string
	}
	const old, next, both = "eth0=192.0.2.2", "eth0=192.0.2.9", "eth0=192.0.2.2 eth0=192.0.2.9"
	for name, tt := range map[string]struct {
		advertise string // The advertise address as the user specified it.
		phases    []phase
		want      string // The IP addresses that the node is expected to switch to, in order.
	}{
		"a new address":                   {"", []phase{{1, old}, {5, ""}, {3, next}}, "192.0.2.9"},
		"of a named interface":            {"eth0", []phase{{1, old}, {3, next}}, "192.0.2.9"},
		"twice":                           {"", []phase{{1, old}, {30, next}, {3, old}}, "192.0.2.9 192.0.2.2"},
		"added just before the removal":   {"", []phase{{60, old}, {2, both}, {3, next}}, "192.0.2.9"},
		"a lease that overlaps for long":  {"", []phase{{1, old}, {600, both + "+lease"}, {3, next + "+lease"}}, "192.0.2.9"},
		"a new one beside a floating IP":  {"", []phase{{1, old}, {60, both}, {3, next + " eth0=192.0.2.7"}}, "192.0.2.7"},
		"only a public lease is left":     {"10.1.0.2", []phase{{1, "eth0=10.1.0.2 " + next + "+lease"}, {60, next + "+lease"}}, ""},
		"a lease renewal":                 {"", []phase{{1, old}, {60, ""}, {60, old}}, ""},
		"another address for a moment":    {"", []phase{{1, old}, {1, next}, {5, old}, {1, next}, {5, old}}, ""},
		"a second address":                {"", []phase{{1, old}, {60, both}}, ""},
		"only a floating IP is left":      {"", []phase{{1, old}, {60, both}, {600, next}}, ""},
		"a floating IP since the start":   {"192.0.2.2", []phase{{1, both}, {600, next}}, ""},
		"a floating IP returns first":     {"", []phase{{1, old}, {60, both}, {5, ""}, {30, next}, {5, both}}, ""},
		"two new addresses":               {"", []phase{{1, old}, {60, next + " eth0=192.0.2.7"}}, ""},
		"a VPN restarts":                  {"tun0", []phase{{1, "tun0=10.8.0.2"}, {60, "eth0=192.0.2.2+lease"}}, ""},
		"an address that the user gave":   {"192.0.2.2:2377", []phase{{1, old}, {3, next}}, "192.0.2.9"},
		"the address of a NAT":            {"203.0.113.1", []phase{{1, old}, {60, next}}, ""},
		"duplicate address detection":     {"", []phase{{1, "eth0=2001:db8::2"}, {60, "eth0=2001:db8::9+tentative"}}, ""},
		"an address of the other version": {"", []phase{{1, old}, {60, "eth0=2001:db8::9"}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			system, _ := hostWith(tt.phases[0].host)
			id, err := addresses("", tt.advertise, "", system)
			if err != nil {
				t.Fatal(err)
			}
			var tracker addressTracker
			var moves []string
			now := time.Unix(1e9, 0)
			for _, p := range tt.phases {
				system, flags := hostWith(p.host)
				for range p.seconds {
					now = now.Add(time.Second)
					was := id.Host()
					if id = tracker.observe(id, system, flags, now); id.Host() != was {
						moves = append(moves, id.Host())
					}
				}
			}
			if got := strings.Join(moves, " "); got != tt.want {
				t.Errorf("moved to %q, want %q", got, tt.want)
			}
		})
	}
}

func TestLostAddresses(t *testing.T) {
	before, _ := hostWith("eth0=192.0.2.2")
	after, _ := hostWith("eth0=192.0.2.9")
	id, err := addresses("192.0.2.2:2377", "", "", before)
	if err != nil {
		t.Fatal(err)
	}
	if lost := id.lostAddresses(before); len(lost) > 0 {
		t.Errorf("nothing has changed, and %+v is lost", lost)
	}
	want := LostAddress{Addr: "192.0.2.2", Interface: "eth0", Next: "192.0.2.9"}
	if lost := id.lostAddresses(after); len(lost) != 1 || lost[0] != want {
		t.Errorf("lost %+v, want %+v", lost, want)
	}
}
