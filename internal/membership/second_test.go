package membership

import (
	"fmt"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSecond(t *testing.T) {
	var system []local
	flags := map[netip.Addr]int{}
	for _, a := range []struct {
		iface, addr string
		flags       int
	}{
		{"eth0", "192.0.2.1", 0},
		{"eth0", "2001:db8::1", unix.IFA_F_TEMPORARY},
		{"eth0", "2001:db8::2", unix.IFA_F_DEPRECATED | unix.IFA_F_PERMANENT},
		{"eth0", "2001:db8::3", 0},
		{"eth0", "fd00::4", unix.IFA_F_PERMANENT},
		{"eth0", "2001:db8::5", unix.IFA_F_PERMANENT},
		{"eth1", "10.0.0.1", 0},
	} {
		system = append(system, local{a.iface, netip.MustParseAddr(a.addr)})
		flags[netip.MustParseAddr(a.addr)] = a.flags
	}
	const anywhere, none = "0.0.0.0:2377", "{invalid AddrPort invalid IP}"
	for name, tc := range map[string]struct{ listen, advertise, dataPath, want string }{
		"both":                   {anywhere, "192.0.2.1:2377", "192.0.2.1", "{[2001:db8::5]:2377 2001:db8::5}"},
		"behind NAT":             {anywhere, "203.0.113.1:9", "203.0.113.1", "{[2001:db8::5]:2377 2001:db8::5}"},
		"advertises IPv6":        {anywhere, "[fd00::4]:2377", "192.0.2.1", "{192.0.2.1:2377 fd00::4}"},
		"tunnels over IPv6":      {anywhere, "192.0.2.1:2377", "fd00::4", "{[fd00::4]:2377 invalid IP}"},
		"IPv6 alone":             {anywhere, "[fd00::4]:2377", "fd00::4", none},
		"interface without":      {anywhere, "10.0.0.1:2377", "10.0.0.1", none},
		"listens on one address": {"192.0.2.1:2377", "192.0.2.1:2377", "192.0.2.1", none},
	} {
		id := Identity{ListenAddr: tc.listen, AdvertiseAddr: tc.advertise, DataPathAddr: tc.dataPath}
		if got := fmt.Sprint(id.second(system, flags)); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestSecondByFlags(t *testing.T) {
	const permanent, deprecated = unix.IFA_F_PERMANENT, unix.IFA_F_DEPRECATED
	a, b := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8::2")
	for name, tc := range map[string]struct {
		a, b int
		want netip.Addr
	}{
		"tentative":              {permanent | unix.IFA_F_TENTATIVE, 0, b},
		"a duplicate":            {permanent | unix.IFA_F_DADFAILED, 0, b},
		"a new prefix":           {deprecated, 0, b},
		"the router is silent":   {deprecated | unix.IFA_F_NODAD, deprecated, b},
		"only floating ones":     {deprecated | unix.IFA_F_NODAD, deprecated | permanent, netip.Addr{}},
		"configured comes first": {0, permanent, b},
	} {
		if got := bestStableIPv6([]local{{"eth0", a}, {"eth0", b}}, "eth0", map[netip.Addr]int{a: tc.a, b: tc.b}); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}
