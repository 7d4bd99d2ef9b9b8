//go:build linux

package meshtest

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestHostIP checks that a port that is published on specific IP addresses is open only on those addresses.
// Programs on the host can use the same port on other addresses.
func TestHostIP(t *testing.T) { eachVersion(t, hostIP) }

func hostIP(t *testing.T, v version) {
	h := newHostOf(t, v)
	h.network("ing", "10.0.0.0/24", ingress)
	web, other := h.run("ing", "10.0.0.7/24"), h.run("ing", "10.0.0.9/24")
	h.serve(web, "web")
	publish := func(hostIP string, tasks ...*task) {
		h.service("s1", "ing", "10.0.0.5", 0, tasks...)
		e := h.state.Endpoints["s1"]
		var all []string
		for a := range strings.SplitSeq(hostIP, ",") {
			all = append(all, v.text(a))
		}
		e.HostIP, e.BoundPorts = strings.Join(all, ","), []api.Port{{Protocol: "tcp", Target: 80, Published: 8080}, {Protocol: "udp", Target: 80, Published: 8080}}
		e.PutHostIPs()
		h.set()
	}
	publish("127.0.0.1", web)
	for _, proto := range []string{"tcp", "udp"} {
		h.want(self{}, proto, "127.0.0.1:8080", "web @192.0.2.1")
	}
	h.refused(self{}, "tcp", "192.0.2.1:8080")
	h.refused(h.client, "tcp", "192.0.2.1:8080")
	h.refused(other, "tcp", "192.0.2.1:8080")
	if v == ipv4 {
		loopbackOfNeighbor(t, h, web)
	}

	here := task{NS: nettest.Here(t)}
	h.serveAt(&here, "192.0.2.1:8080", "program")
	h.want(h.client, "tcp", "192.0.2.1:8080", "program 192.0.2.2")
	publish("127.0.0.1") // The service has no tasks.
	h.refused(self{}, "tcp", "127.0.0.1:8080")
	h.want(h.client, "tcp", "192.0.2.1:8080", "program 192.0.2.2")

	publish("192.0.2.1,192.0.2.9", web) // The second IP address belongs to another node.
	for _, proto := range []string{"tcp", "udp"} {
		h.want(h.client, proto, "192.0.2.1:8080", "web 192.0.2.2")
		h.want(other, proto, "192.0.2.1:8080", "web 10.0.0.9")
	}
	h.refused(self{}, "tcp", "127.0.0.1:8080")
}

// loopbackOfNeighbor checks that another machine on the local network cannot reach a port published on
// 127.0.0.1 by sending packets for that address to this host. With IPv6, the kernel itself drops such
// packets.
func loopbackOfNeighbor(t *testing.T, h *host, web *task) {
	var seen *nettest.Capture
	web.Must(func() error { seen = nettest.Listen(t, "eth0"); return nil })
	h.client.Must(func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		// Taking the loopback interface down also removes the client's own route to 127.0.0.1.
		if err := netlink.LinkSetDown(lo); err != nil {
			return err
		}
		if err := netlink.RouteAdd(&netlink.Route{Dst: netkit.IPNet(netip.MustParsePrefix("127.0.0.1/32")), Gw: nodeAddr.AsSlice()}); err != nil {
			return err
		}
		c, err := net.Dial("udp4", "127.0.0.1:8080")
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Write([]byte("a neighbor"))
		return err
	})
	h.want(self{}, "udp", "127.0.0.1:8080", "web @192.0.2.1")
	seen.Without("web 192.0.2.1", "a neighbor")
}
