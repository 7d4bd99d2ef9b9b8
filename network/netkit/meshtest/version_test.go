//go:build linux

package meshtest

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// The tests are written with IPv4 addresses. When a test runs with IPv6, each IPv4 address is translated to
// its corresponding IPv6 address, so that the same test covers both IP versions.

// version is the IP version that clients use.
type version bool

const (
	ipv4 version = false
	ipv6 version = true
)

// eachVersion runs a top-level test once with IPv4 and once with IPv6, in parallel with other tests.
func eachVersion(t *testing.T, test func(t *testing.T, v version)) {
	nettest.Parallel(t, func(t *testing.T) {
		t.Run("IPv4", func(t *testing.T) { test(t, ipv4) })
		t.Run("IPv6", func(t *testing.T) { test(t, ipv6) })
	})
}

var (
	pool  = netip.MustParsePrefix("fd00:1::/96")   // IPv6 prefix of the cluster's networks
	hosts = netip.MustParsePrefix("2001:db8::/96") // IPv6 prefix of the hosts
)

// of returns the IP address that corresponds to an IPv4 address in this IP version.
func (v version) of(a netip.Addr) netip.Addr {
	within := &api.Network{IPv6: pool}
	switch {
	case !bool(v) || !a.Is4():
		return a
	case a == netkit.Localhost:
		return netip.IPv6Loopback()
	case a == netkit.Gateway:
		return netkit.Gateway6
	case netip.MustParsePrefix("192.0.2.0/24").Contains(a):
		within = &api.Network{IPv6: hosts}
	}
	return within.IPv6Of(a)
}

// text translates an IP address string, with an optional port, to this IP version.
func (v version) text(s string) string {
	if at, err := netip.ParseAddrPort(s); err == nil {
		return netip.AddrPortFrom(v.of(at.Addr()), at.Port()).String()
	}
	if a, err := netip.ParseAddr(s); err == nil {
		return v.of(a).String()
	}
	return s
}

// answer translates a task's expected response to this IP version. The response consists of the task's name
// and the client's IP address. An address with an @ prefix, such as @192.0.2.1, means the IP address that
// represents that node.
func (v version) answer(s string) string {
	name, client, _ := strings.Cut(s, " ")
	if node, ok := strings.CutPrefix(client, "@"); ok {
		if client = node; v == ipv6 {
			client = netkit.NodeAddr6(netip.MustParseAddr(node)).String()
		}
	}
	return name + " " + v.text(client)
}
