//go:build linux

package meshtest

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestNeighborDiscovery checks that packets that bypass connection tracking, such as IPv6 neighbor discovery,
// also cannot leave their network.
func TestNeighborDiscovery(t *testing.T) { nettest.Parallel(t, testNeighborDiscovery) }

func testNeighborDiscovery(t *testing.T) {
	h := newHostOf(t, ipv6)
	h.network("a", "10.1.0.0/24", func(*api.Network) {})
	h.network("b", "10.2.0.0/24", func(*api.Network) {})
	h.network("closed", "10.3.0.0/24", func(n *api.Network) { n.Spec.Internal = true })
	a, a2, b, closed := h.run("a", "10.1.0.7/24"), h.run("a", "10.1.0.8/24"), h.run("b", "10.2.0.7/24"), h.run("closed", "10.3.0.7/24")
	h.set()
	closed.Must(func() error {
		_, err := command("ip -6 route add default via " + h.text("10.3.0.1"))
		return err
	})
	h.client.Must(func() error {
		_, err := command(fmt.Sprintf("ip -6 route add %s via %s", pool, h.text("192.0.2.1")))
		return err
	})
	const echo, routers, solicitation, advertisement, groups = 128, 133, 135, 136, 143
	hears := func(from, to place, source, dest string, kind byte) bool {
		t.Helper()
		heard, err := hearsICMPv6(from, to, h.text(source), h.text(dest), kind)
		if err != nil {
			t.Fatal(err)
		}
		return heard
	}
	if !hears(a, a2, "10.1.0.7", "10.1.0.8", echo) || !hears(a, h.client, "10.1.0.7", "192.0.2.2", echo) {
		t.Error("no echo requests within a network or to the outside")
	}
	for _, kind := range []byte{routers, solicitation, advertisement, groups} {
		for way, passes := range map[string]bool{
			"to another network":         hears(a, b, "10.1.0.7", "10.2.0.7", kind),
			"out of an internal network": hears(closed, h.client, "10.3.0.7", "192.0.2.2", kind),
			"in from outside":            hears(h.client, a, "192.0.2.2", "10.1.0.7", kind),
		} {
			if passes {
				t.Errorf("ICMPv6 of type %d passes %s", kind, way)
			}
		}
	}
	// A container may use a link-local source address only for neighbor discovery of its next hop.
	a.Must(func() error {
		_, err := command("ip -6 addr add fe80::7/64 dev eth0 nodad")
		return err
	})
	for dest, want := range map[string]bool{"10.1.0.1": true, "ff02::1:ff01:1%eth0": true, "10.1.0.2": false, "ff02::1%eth0": false} {
		if got := hears(a, self{}, "fe80::7%eth0", dest, solicitation); got != want {
			t.Errorf("the host hears a solicitation to %s: %t, want %t", dest, got, want)
		}
	}
}

// hearsICMPv6 sends an ICMPv6 message of the given type and reports whether the message arrives.
func hearsICMPv6(from, to place, source, dest string, kind byte) (heard bool, err error) {
	const icmp = "ip6:ipv6-icmp"
	var in, out net.PacketConn
	if err := to.Do(func() (err error) { in, err = net.ListenPacket(icmp, "::"); return err }); err != nil {
		return false, err
	}
	defer in.Close()
	if err := from.Do(func() (err error) { out, err = net.ListenPacket(icmp, source); return err }); err != nil {
		return false, err
	}
	defer out.Close()
	message := append([]byte{kind, 0, 0, 0}, "only this test says so"...)
	if err := from.Do(func() error {
		at, err := net.ResolveIPAddr("ip6", dest)
		if err == nil {
			_, err = out.WriteTo(message, at)
		}
		return err
	}); err != nil {
		return false, err
	}
	buf := make([]byte, 1500)
	for err := in.SetReadDeadline(time.Now().Add(silence)); err == nil; {
		var n int
		if n, _, err = in.ReadFrom(buf); err == nil && n > 4 && buf[0] == kind && string(buf[4:n]) == string(message[4:]) {
			return true, nil
		}
	}
	return false, nil
}
