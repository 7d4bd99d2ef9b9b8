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

// TestExtensionHeaders checks that IPv6 packets with a routing header are dropped wherever that header
// appears among the extension headers. Packets with other extension headers pass.
func TestExtensionHeaders(t *testing.T) { nettest.Parallel(t, testExtensionHeaders) }

func testExtensionHeaders(t *testing.T) {
	h := newHostOf(t, ipv6)
	h.network("a", "10.1.0.0/24", func(*api.Network) {})
	from, to := h.run("a", "10.1.0.7/24"), h.run("a", "10.1.0.8/24")
	h.set()
	const routing, options, experiment = 43, 60, 253
	// The Segments Left field is zero, so the receiver would accept this routing header.
	route := func(next byte) []byte { return []byte{next, 0, experiment, 0, 0, 0, 0, 0} }
	padding := func(next byte) []byte { return []byte{next, 0, 1, 4, 0, 0, 0, 0} }
	var in net.PacketConn
	to.Must(func() (err error) { in, err = net.ListenPacket(fmt.Sprint("ip6:", experiment), "::"); return err })
	defer in.Close()
	for _, p := range []struct {
		name    string
		first   int
		headers []byte
		passes  bool
	}{
		{"options", options, padding(experiment), true},
		{"a route", routing, route(experiment), false},
		{"a route after options", options, append(padding(routing), route(experiment)...), false},
	} {
		out, err := dial(from, fmt.Sprint("ip6:", p.first), h.text("10.1.0.8"), patient)
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		if _, err := out.Write(append(p.headers, p.name...)); err != nil {
			t.Fatal(err)
		}
		wait := silence
		if p.passes {
			wait = patient
		}
		_ = in.SetReadDeadline(time.Now().Add(wait))
		if _, _, err := in.ReadFrom(make([]byte, 100)); (err == nil) != p.passes {
			t.Errorf("a packet with %s: passes %t, want %t (%v)", p.name, err == nil, p.passes, err)
		}
	}
}
