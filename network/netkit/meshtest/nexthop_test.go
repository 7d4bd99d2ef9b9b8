package meshtest

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestNextHopReturnsWithCarrier checks that a container's IPv6 next hop is restored as soon as its interface
// has a carrier again. Older kernels, such as 5.10, remove the neighbor proxy entries of an interface that
// loses its carrier. The container must not have to wait for the periodic repair, which takes up to 30
// seconds.
func TestNextHopReturnsWithCarrier(t *testing.T) { nettest.Parallel(t, testNextHopReturnsWithCarrier) }

func testNextHopReturnsWithCarrier(t *testing.T) {
	b := newBedOf(t, ipv6, 1)
	b.network("ing", "10.0.0.0/24", ingress)
	n := b.nodes[0]
	c := b.run(n, "ing", "10.0.0.11/24", "web")
	b.sync()
	iface := netkit.HostIface(c.id)
	hasNextHop := func() bool { return n.sh("ip -6 neigh show proxy dev "+iface) != "" }
	setLink := func(state string) {
		c.Must(func() error { _, err := command("ip link set eth0 " + state); return err })
	}
	within(t, patient, "the host answers for the next hop", hasNextHop)

	setLink("down")
	within(t, patient, "the carrier is lost", func() bool { return !strings.Contains(n.sh("ip link show "+iface), "state UP") })
	if hasNextHop() {
		t.Log("this kernel keeps the entry")
		n.sh("ip -6 neigh del proxy " + strings.Fields(n.sh("ip -6 neigh show proxy dev " + iface))[0] + " dev " + iface)
	}
	setLink("up")
	within(t, 10*time.Second, "the next hop is back", hasNextHop)
}
