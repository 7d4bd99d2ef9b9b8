//go:build linux

package meshtest

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// plainWay is a baseline network path from a client to a server. It uses the same kinds of interfaces as the
// routing mesh, but does not use shoal.
type plainWay struct {
	b                   *testing.B
	next                int       // last byte of the IP address of the next host that is added
	client, entry, home plainHost // the client sends to the entry host; the server is attached to the home host
	server              plainHost
}

// plainHost is a network namespace with its IPv4 address. The namespace also has the corresponding IPv6 address.
type plainHost struct {
	*nettest.NS
	addr string
}

// newPlainWay connects hosts to the testbed's switch. The hosts use up to three consecutive IP addresses,
// starting at 192.0.2.<first>.
func newPlainWay(b *testing.B, first int) *plainWay {
	b.Helper()
	w := &plainWay{b: b, next: first, server: plainHost{nettest.NewNS(b), "10.9.0.2"}}
	w.client, w.home = w.plug(), w.plug()
	w.entry = w.home
	w.home.sh("ip link add task type veth peer name end")
	w.server.TakeFrom(w.home.NS, "end", "eth0", netip.MustParsePrefix(w.server.addr+"/24"))
	give(b, w.server.NS, "eth0", ipv6.of(netip.MustParseAddr(w.server.addr)), 120)
	w.home.connect("task", "10.9.0.1")
	w.server.route(w.client.addr, "10.9.0.1", "main")
	return w
}

func (w *plainWay) plug() plainHost {
	addr := netip.AddrFrom4([4]byte{192, 0, 2, byte(w.next)})
	h := plainHost{nettest.NewNS(w.b), addr.String()}
	h.Plug("lan", fmt.Sprint("plain", w.next), netip.PrefixFrom(addr, 24), 1500)
	give(w.b, h.NS, "eth0", ipv6.of(addr), hosts.Bits())
	w.next++
	return h
}

// These are the IP addresses of the two ends inside the tunnel.
const entryEnd, homeEnd = "10.9.1.1", "10.9.1.2"

// addTunnel makes the client send to a separate entry host, which has a VXLAN tunnel to the server's host.
func (w *plainWay) addTunnel(over version) {
	const vxlan = "ip link add bare type vxlan id 9 dstport 4789 nolearning local %s remote %s"
	w.entry = w.plug()
	entry, home := over.text(w.entry.addr), over.text(w.home.addr)
	w.entry.sh(vxlan, entry, home)
	w.home.sh(vxlan, home, entry)
	w.entry.connect("bare", entryEnd)
	w.home.connect("bare", homeEnd)
	w.entry.route(w.server.addr, homeEnd, "main")
}

// routed completes the network path from the client to the server using only routes, without NAT.
func (w *plainWay) routed() path {
	w.client.route(w.server.addr, w.entry.addr, "main")
	if w.entry != w.home {
		w.home.route(w.client.addr, entryEnd, "main")
	}
	return path{w.client, w.server.addr + ":80", listenBoth(w.server.NS)}
}

// published completes the network path with the minimal rules that publish a port and preserve the client's
// IP address. One host rewrites the destination address, and the other host sends replies back through the
// tunnel. No packets are filtered.
func (w *plainWay) published() path {
	for v, f := range map[version]string{ipv4: "ip", ipv6: "ip6"} {
		w.entry.rules(f, "nat hook prerouting priority dstnat", "tcp dport 8080 dnat to "+v.text(w.server.addr+":80"))
		if w.entry == w.home {
			continue
		}
		for _, h := range []plainHost{w.entry, w.home} {
			h.rules(f, "filter hook prerouting priority raw", "udp dport 4789 notrack")
			h.rules(f, "filter hook output priority raw", "udp dport 4789 notrack")
		}
		w.home.rules(f, "filter hook prerouting priority mangle", "iif bare ct mark set 1; iif task meta mark set ct mark")
		w.home.rules(f, "filter hook postrouting priority mangle", "meta mark set 0")
	}
	if w.entry != w.home {
		w.home.sh("ip rule add fwmark 1 lookup 1; ip -6 rule add fwmark 1 lookup 1")
		w.home.route(w.client.addr, entryEnd, "1")
	}
	return path{w.client, w.entry.addr + ":8080", listenBoth(w.server.NS)}
}

func (h plainHost) sh(format string, args ...any) {
	h.Must(func() error { _, err := command(fmt.Sprintf(format, args...)); return err })
}

// connect assigns IPv4 and IPv6 addresses to an interface, and enables IP forwarding on the host.
func (h plainHost) connect(iface, addr string) {
	h.sh("ip link set %[1]s up; ip addr add %[2]s/24 dev %[1]s; ip addr add %[3]s/120 dev %[1]s nodad", iface, addr, ipv6.text(addr))
	h.sh("echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
}

func (h plainHost) route(to, via, table string) {
	h.sh("ip route add %s via %s table %[5]s; ip route add %[3]s via %[4]s table %[5]s", to, via, ipv6.text(to), ipv6.text(via), table)
}

// rules adds an nftables chain with the given rules at a netfilter hook.
func (h plainHost) rules(family, hook, rules string) {
	h.sh("nft 'table %s plain { chain %s { type %s; %s; }; }'", family, strings.ReplaceAll(hook, " ", "_"), hook, rules)
}
