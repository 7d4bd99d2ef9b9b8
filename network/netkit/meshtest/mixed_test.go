//go:build linux

package meshtest

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	ip6 "golang.org/x/net/ipv6"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// TestMixedVersions covers an IPv6-only node that joins two nodes that use IPv4, and then leaves again.
func TestMixedVersions(t *testing.T) { nettest.Parallel(t, testMixedVersions) }

func testMixedVersions(t *testing.T) {
	t.Run("plain", func(t *testing.T) { mixed(t, ingress, 1430) })
	t.Run("encrypted", func(t *testing.T) { mixed(t, func(n *api.Network) { ingress(n); encrypted(n) }, 1350) })
}

func mixed(t *testing.T, kind func(*api.Network), mtu int) {
	b := newBedOf(t, ipv6, 3)
	one, two, six := b.nodes[0], b.nodes[1], b.nodes[2]
	one.second, two.second = ipv6.of(one.addr), ipv6.of(two.addr)
	six.addr, six.away = ipv6.of(six.addr), true
	six.sh("ip -4 addr flush dev eth0")
	b.network("ing", "10.0.0.0/24", kind)
	b.network("a", "10.1.0.0/24", func(n *api.Network) { kind(n); n.Spec.Ingress = false })
	peers := map[*node]*task{}
	for i, n := range b.nodes {
		name := fmt.Sprintf("web%d", i+1)
		b.run(n, "ing", fmt.Sprintf("10.0.0.%d/24", 11+i), name)
		b.service(name, "ing", "", uint16(8081+i), name)
		peers[n] = b.run(n, "a", fmt.Sprintf("10.1.0.%d/24", 11+i), fmt.Sprintf("a%d", i+1))
	}
	traces := func() string { return one.sh("ip -o link; ip rule; ip -6 rule; iptables -S") }
	index := func() string { return strings.Fields(one.sh("ip -o link show " + netkit.Tunnel))[0] }
	b.sync()
	before := index()
	if strings.Contains(traces(), netkit.SecondTunnel) {
		t.Error("a second tunnel, and no node needs it")
	}
	six.away = false
	b.sync()

	want := func(v version, from place, proto, at, answer string) {
		t.Helper()
		if got, err := get(from, proto, v.text(at)); err != nil || got != v.answer(answer) {
			t.Errorf("%s %s: got %q, %v; want %q", proto, v.text(at), got, err, v.answer(answer))
		}
	}
	for _, v := range []version{ipv4, ipv6} {
		for _, proto := range []string{"tcp", "udp"} {
			for i, home := range b.nodes {
				for j, hit := range b.nodes {
					if hit != six || v == ipv6 {
						want(v, b.client, proto, hit.at(8081+i), fmt.Sprintf("web%d %s", i+1, clientAddr))
					}
					if hit != home {
						want(v, peers[hit], proto, fmt.Sprintf("10.1.0.%d:80", 11+i), fmt.Sprintf("a%d 10.1.0.%d", i+1, 11+j))
					}
				}
			}
		}
	}
	// A task that starts later needs only its routes, and gets an MTU that fits every tunnel.
	for i, n := range []*node{one, six} {
		name, addr := fmt.Sprintf("late%d", i), fmt.Sprintf("10.1.0.%d", 21+i)
		late := b.run(n, "a", addr+"/24", name)
		b.sync()
		want(ipv4, peers[two], "tcp", addr+":80", name+" 10.1.0.12")
		late.Must(func() error { return sh(fmt.Sprintf("ip link show eth0 | grep 'mtu %d '", mtu)) })
	}
	for home, from := range map[*node]*node{one: six, six: one} {
		to := peers[home].addr.Addr().String()
		sink := peers[home].ListenUDP(to + ":7777")
		arrives := func(from place, at string, packet []byte) (got string) {
			c, err := dial(from, "udp", at, patient)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = c.Close() }()
			buf := make([]byte, 2000)
			for range 3 { // retry, because the first packet may only trigger path MTU discovery
				_, _ = c.Write(packet)
				_ = sink.SetReadDeadline(time.Now().Add(silence))
				if n, _, err := sink.ReadFrom(buf); err == nil {
					return string(buf[:n])
				}
			}
			return ""
		}
		if !b.networks["a"].Encrypted() {
			packet := udpPacket(from.addr, home.addr, peers[from].addr.Addr().String(), to, 7777, "hello")
			if arrives(b.client, ipv6.text(home.at(4789)), packet) != "" {
				t.Errorf("%s takes a tunnel's packet from a host that is no node", home.id)
			}
			within(t, patient, "the same packet arrives from a node", func() bool { return arrives(from.ns, ipv6.text(home.at(4789)), packet) == "hello" })
		}
		large := strings.Repeat("x", mtu+20-28) // these tasks were started with the larger MTU of the IPv4 tunnel
		within(t, patient, "a large packet arrives", func() bool { return arrives(peers[from], to+":7777", []byte(large)) == large })
	}

	six.away = true
	b.sync()
	if got := traces(); strings.Contains(got, netkit.SecondTunnel) || index() != before {
		t.Errorf("after the node has left, the first tunnel must be the same, and the second gone:\n%s", got)
	}
	want(ipv4, peers[one], "tcp", "10.1.0.12:80", "a2 10.1.0.11")
}

// TestWireGuardPeersOfBothVersions checks that the first packet for each WireGuard peer is sent to that
// peer's IP address, even directly after a packet for a peer with the other IP version. Checking only that
// traffic flows would not detect the bug, because WireGuard retries a lost handshake.
func TestWireGuardPeersOfBothVersions(t *testing.T) {
	nettest.Parallel(t, testWireGuardPeersOfBothVersions)
}

func testWireGuardPeersOfBothVersions(t *testing.T) {
	ns := nettest.NewNS(t)
	ns.Must(func() error { return sh("ip -6 route add local fd00::/16 dev lo") })
	key := func() wireguard.Key {
		k, err := wgtypes.GeneratePrivateKey()
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	c := wireguard.Config{Private: key(), Port: 4790, MTU: 1420}
	c.Own = []wireguard.Key{c.Private.PublicKey()}
	sockets := map[netip.AddrPort]*ip6.PacketConn{}
	for i := range 16 {
		six := netip.MustParseAddrPort(fmt.Sprintf("[fd00::%d]:%d", 1+i, 7000+i))
		for _, at := range []netip.AddrPort{netip.AddrPortFrom(netkit.Localhost, 6000), six} {
			c.Peers = append(c.Peers, wireguard.Peer{Key: key().PublicKey(), Endpoint: at})
		}
		sockets[six] = ip6.NewPacketConn(ns.ListenUDP(fmt.Sprintf("[::]:%d", six.Port())))
		if err := sockets[six].SetControlMessage(ip6.FlagDst, true); err != nil {
			t.Fatal(err)
		}
	}
	// The device name must be unique on the machine, because the device's control socket is named after it.
	device := wireguard.New(fmt.Sprintf("both%d", os.Getpid()), "/proc/self/exe", wireguardCommand)
	t.Cleanup(func() { ns.Must(device.Remove) })
	ns.Must(func() error { _, err := device.Set(c); return err })
	for at, socket := range sockets {
		_ = socket.SetReadDeadline(time.Now().Add(patient))
		_, packet, _, err := socket.ReadFrom(make([]byte, 200))
		if err != nil {
			t.Fatalf("no handshake for %s: %v", at, err)
		}
		if !packet.Dst.Equal(at.Addr().AsSlice()) {
			t.Errorf("the handshake for %s went to %s", at.Addr(), packet.Dst)
		}
	}
}
