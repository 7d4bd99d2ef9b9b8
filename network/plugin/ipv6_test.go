//go:build linux

package plugin

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// container is a simulated container that a test attaches to networks in the same way as the Docker engine does.
type container struct {
	t  *testing.T
	p  *Plugin
	ns *nettest.NS
	n  int // number of networks that the container is attached to
}

// attach connects the container to a numbered network. For example, number 1 is the engine network e1, which
// represents the cluster network n1 with subnet 10.0.1.0/24. The container gets the interface, IP addresses
// and routes that the network driver returns.
func (c *container) attach(network, host int) {
	c.t.Helper()
	id := fmt.Sprintf("%d%02d%s", network, host, endpointID[3:])
	addr := netip.MustParsePrefix(fmt.Sprintf("10.0.%d.%d/24", network, host))
	six := within(netip.MustParsePrefix("fd00::/96"), addr.Addr())
	where := fmt.Sprintf(`"NetworkID":"e%d","EndpointID":"%s"`, network, id)
	call(c.t, c.p, "NetworkDriver.CreateNetwork", fmt.Sprintf(`{"NetworkID":"e%d","Options":{"com.docker.network.generic":{"com.shoal.network.id":"n%[1]d","com.docker.network.driver.mtu":"1400"}}}`, network))
	call(c.t, c.p, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{%s,"Interface":{"Address":"%s","AddressIPv6":"%s/128"}}`, where, addr, six))
	c.t.Cleanup(func() { call(c.t, c.p, "NetworkDriver.DeleteEndpoint", `{`+where+`}`) })
	out := call(c.t, c.p, "NetworkDriver.Join", `{`+where+`,"SandboxKey":"`+c.ns.Path()+`"}`)
	if out["Err"] != nil {
		c.t.Fatal(out["Err"])
	}
	c.ns.Take(netkit.PeerIface(id), fmt.Sprintf("eth%d", c.n), addr)
	c.ns.Must(func() error {
		link, err := netlink.LinkByName(fmt.Sprintf("eth%d", c.n))
		if err != nil {
			return err
		}
		if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: netkit.Host(six), Flags: unix.IFA_F_NODAD}); err != nil {
			return err
		}
		routes, _ := out["StaticRoutes"].([]any)
		for _, gateway := range []string{"Gateway", "GatewayIPv6"} {
			if hop, ok := out[gateway].(string); ok {
				routes = append(routes, map[string]any{"NextHop": hop})
			}
		}
		for _, r := range routes {
			r := r.(map[string]any)
			route := &netlink.Route{LinkIndex: link.Attrs().Index, Scope: netlink.SCOPE_LINK}
			if dst, ok := r["Destination"].(string); ok {
				route.Dst = netkit.IPNet(netip.MustParsePrefix(dst))
			}
			if hop, ok := r["NextHop"].(string); ok {
				route.Gw, route.Scope = net.ParseIP(hop), netlink.SCOPE_UNIVERSE
				// Like the Docker engine, find the interface by looking up the route to the next hop.
				if via, err := netlink.RouteGet(route.Gw); err != nil || via[0].LinkIndex != link.Attrs().Index || via[0].Gw != nil {
					return fmt.Errorf("next hop %s: %v, %w", hop, via, err)
				}
			}
			if err := netlink.RouteAdd(route); err != nil {
				return fmt.Errorf("route %v: %w", r, err)
			}
		}
		return nil
	})
	c.n++
}

// dial connects from the given IP address of the container, or from any address if the from parameter is
// empty. It returns the source IP address that the server sees.
func (c *container) dial(from, to string) (seen string, err error) {
	ln := make(chan string, 1)
	err = c.ns.Do(func() error {
		d := net.Dialer{Timeout: time.Second}
		if from != "" {
			d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(from)}
		}
		conn, err := d.Dial("tcp", net.JoinHostPort(to, "80"))
		if err != nil {
			return err
		}
		ln <- conn.LocalAddr().(*net.TCPAddr).IP.String()
		return conn.Close()
	})
	if err != nil {
		return "", err
	}
	return <-ln, nil
}

// TestBothFamilies checks that containers can immediately reach their host, and each other on each of their
// networks, over both IPv4 and IPv6. A container must not be able to use another container's IP address.
func TestBothFamilies(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	run(t, "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding; echo 1 > /proc/sys/net/ipv4/ip_forward")
	p := newPlugin(t, t.TempDir())
	client, server := &container{t: t, p: p, ns: nettest.NewNS(t)}, &container{t: t, p: p, ns: nettest.NewNS(t)}
	client.attach(1, 7)
	client.attach(2, 7)
	server.attach(1, 8)
	server.attach(2, 8)
	server.attach(3, 8)
	ln, err := func() (ln net.Listener, err error) {
		err = server.ns.Do(func() error { ln, err = net.Listen("tcp", ":80"); return err })
		return ln, err
	}()
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	for _, c := range []struct{ from, to, seen string }{
		{"", "10.0.1.8", "10.0.1.7"},
		{"", "10.0.2.8", "10.0.2.7"},
		{"", "fd00::a00:108", "fd00::a00:107"},
		{"", "fd00::a00:208", "fd00::a00:207"},
		// this packet leaves through the interface that has the container's other IP address
		{"fd00::a00:207", "fd00::a00:108", "fd00::a00:207"},
		{"", "fd00::a00:308", "fd00::a00:107"}, // this packet uses the default route
	} {
		if seen, err := client.dial(c.from, c.to); err != nil || seen != c.seen {
			t.Errorf("to %s from %q: seen as %s, %v; want %s", c.to, c.from, seen, err, c.seen)
		}
	}
	client.ns.Must(func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return netlink.AddrAdd(link, &netlink.Addr{IPNet: netkit.Host(netip.MustParseAddr("fd00::a00:109")), Flags: unix.IFA_F_NODAD})
	})
	if _, err := client.dial("fd00::a00:109", "fd00::a00:108"); err == nil {
		t.Error("a container sent from an address that it does not have")
	}
	if got := run(t, "nft list table ip6 "+netkit.SendersTable); !strings.Contains(got, "fd00::a00:107") {
		t.Errorf("senders: %s", got)
	}
}

// TestIPv6BelongsToIPv4 checks that a standalone container gets the IPv6 address that corresponds to its IPv4
// address. The Docker engine requests the two addresses separately, even while it starts several containers
// at once.
func TestIPv6BelongsToIPv4(t *testing.T) {
	p := newPlugin(t, t.TempDir())
	ask := func(pool, mac string) string {
		t.Helper()
		out := call(t, p, "IpamDriver.RequestAddress", `{"PoolID":"n1@`+pool+`","Options":{"`+requestMAC+`":"`+mac+`"}}`)
		return fmt.Sprint(out["Address"], out["Err"])
	}
	p.addrs = giving{addr: netip.MustParsePrefix("10.0.0.3/24")}
	ask("10.0.0.0/24", "02:00:00:00:00:03")
	p.addrs = giving{addr: netip.MustParsePrefix("10.0.0.4/24")}
	ask("10.0.0.0/24", "02:00:00:00:00:04")
	for mac, want := range map[string]string{"02:00:00:00:00:03": "fd00::a00:3/128", "02:00:00:00:00:04": "fd00::a00:4/128", "02:00:00:00:00:05": "no IPv4 address"} {
		if got := ask("fd00::/96", mac); !strings.Contains(got, want) {
			t.Errorf("container %s got %s, want %s", mac, got, want)
		}
	}
}
