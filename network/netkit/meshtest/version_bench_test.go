//go:build linux

package meshtest

import (
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// BenchmarkVersions compares the cost of requests and connections through the routing mesh over IPv4 and over
// IPv6. Like BenchmarkMeter, it measures kernel CPU time. Two baselines without shoal show the overhead of
// IPv6 in the kernel itself: one with only routes ("plain"), and one with the minimal rules that publish a
// port ("nat").
func BenchmarkVersions(b *testing.B) {
	c := newBedOf(b, ipv6, 2)
	c.network("ing", "10.0.0.0/24", ingress)
	one, two := c.nodes[0], c.nodes[1]
	to := c.idle(two, "ing", "10.0.0.12/24", "to")
	c.service("s", "ing", "10.0.0.100", 8080, "to")
	listeners := listenBoth(to.NS)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for i, way := range []struct {
		name   string
		by     *node
		tunnel version
	}{{"by its node", two, ipv4}, {"by the other", one, ipv4}, {"by the other, tunnel over IPv6", one, ipv6}} {
		for _, n := range c.nodes {
			s := c.state(n)
			s.Node.DataPath = way.tunnel.text(s.Node.DataPath)
			for id, p := range s.Peers {
				p.DataPath = way.tunnel.of(p.DataPath)
				s.Peers[id] = p
			}
			n.tell(s)
		}
		plain, nat := newPlainWay(b, 10+10*i), newPlainWay(b, 15+10*i)
		if way.by == one {
			plain.addTunnel(way.tunnel)
			nat.addTunnel(way.tunnel)
		}
		paths := map[string]path{"mesh": {c.client, way.by.at(8080), listeners}, "plain": plain.routed(), "nat": nat.published()}
		b.Run(way.name+"/requests", func(b *testing.B) { compareVersions(b, paths, requests) })
		b.Run(way.name+"/connections", func(b *testing.B) { compareVersions(b, paths, connections) })
	}
}

// compareVersions reports the medians over all benchmark rounds. The speed of a shared machine varies by more
// than the difference between IPv4 and IPv6. Each round is therefore short, and IPv6 is compared with the
// IPv4 result of the same round.
func compareVersions(b *testing.B, paths map[string]path, measure func(*testing.B, place, string, net.Listener, int) []float64) {
	const averages = 4
	four, more := map[string][]float64{}, map[string][]float64{}
	for i := 0; b.Loop(); i++ {
		for name, p := range paths {
			cost := map[version]float64{}
			for _, v := range []version{i%2 == 0, i%2 != 0} {
				cost[v] = quartile(measure(b, p.client, v.text(p.at), p.listeners[v], averages))
			}
			four[name], more[name] = append(four[name], cost[ipv4]), append(more[name], 100*(cost[ipv6]/cost[ipv4]-1))
		}
	}
	b.ReportMetric(0, "ns/op")
	for name := range paths {
		b.ReportMetric(median(four[name]), name+"-IPv4-ns")
		b.ReportMetric(median(more[name]), name+"-IPv6-%-more")
	}
}

func median(xs []float64) float64 {
	slices.Sort(xs)
	return xs[len(xs)/2]
}

// path is a network path from a client to a server that listens on both IPv4 and IPv6.
type path struct {
	client    place
	at        string
	listeners map[version]net.Listener
}

func listenBoth(ns *nettest.NS) map[version]net.Listener {
	return map[version]net.Listener{ipv4: ns.Listen("0.0.0.0:80"), ipv6: ns.Listen("[::]:80")}
}

// connections measures the cost of opening and resetting a connection, and returns several averages in nanoseconds.
func connections(b *testing.B, client place, at string, ln net.Listener, averages int) (cost []float64) {
	b.Helper()
	const each = 20
	f, err := ln.(*net.TCPListener).File()
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	accept := int(f.Fd()) // calling Fd also switches the socket to blocking mode
	target := netip.MustParseAddrPort(at)
	var to unix.Sockaddr = &unix.SockaddrInet6{Addr: target.Addr().As16(), Port: int(target.Port())}
	family := unix.AF_INET6
	if target.Addr().Is4() {
		to, family = &unix.SockaddrInet4{Addr: target.Addr().As4(), Port: int(target.Port())}, unix.AF_INET
	}
	if err := client.Do(func() error {
		for range averages {
			start := threadTime(b)
			for range each {
				here, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
				if err != nil {
					return err
				}
				if err := unix.Connect(here, to); err != nil {
					return err
				}
				there, _, err := unix.Accept4(accept, unix.SOCK_CLOEXEC)
				if err != nil {
					return err
				}
				if err := unix.SetsockoptLinger(here, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}); err != nil {
					return err
				}
				_, _ = unix.Close(here), unix.Close(there)
			}
			cost = append(cost, float64(threadTime(b)-start)/each)
		}
		return nil
	}); err != nil {
		b.Fatal(err)
	}
	return cost
}
