//go:build linux

package meshtest

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"shoal/network/netkit/nettest"
)

// plainWay leads from a client to a server over the same kinds of interfaces as the mesh does, without shoal.
type plainWay struct {
	b                   *testing.B
	next                int       // last byte of the next host's address
	client, entry, home plainHost // the client sends to entry; the server is behind home
	server              plainHost
}

// plainHost is a namespace with its IPv4 address. It has the IPv6 address that belongs to that, too.
type plainHost struct {
	*nettest.NS
	addr string
}

// newPlainWay plugs hosts into the bed's switch, with up to three addresses from 192.0.2.first on.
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

// The addresses within the tunnel.
const entryEnd, homeEnd = "10.9.1.1", "10.9.1.2"

// addTunnel makes the client send to another host, which has a VXLAN tunnel to the server's.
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

// routed completes the way with routes alone.
func (w *plainWay) routed() path {
	w.client.route(w.server.addr, w.entry.addr, "main")
	if w.entry != w.home {
		w.home.route(w.client.addr, entryEnd, "main")
	}
	return path{w.client, w.server.addr + ":80", listenBoth(w.server.NS)}
}

// published completes it with the least that publishes a port with the client's address: one host rewrites
// the destination, and the other sends replies back by the tunnel. Nothing is filtered.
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

// connect gives an interface its addresses, and makes the host a router.
func (h plainHost) connect(iface, addr string) {
	h.sh("ip link set %[1]s up; ip addr add %[2]s/24 dev %[1]s; ip addr add %[3]s/120 dev %[1]s nodad", iface, addr, ipv6.text(addr))
	h.sh("echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
}

func (h plainHost) route(to, via, table string) {
	h.sh("ip route add %s via %s table %[5]s; ip route add %[3]s via %[4]s table %[5]s", to, via, ipv6.text(to), ipv6.text(via), table)
}

// rules adds a chain at a hook.
func (h plainHost) rules(family, hook, rules string) {
	h.sh("nft 'table %s plain { chain %s { type %s; %s; }; }'", family, strings.ReplaceAll(hook, " ", "_"), hook, rules)
}
