//go:build linux

package nft

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap/zaptest"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestPacketsDuringChanges constantly changes the number of a service's backends while datagrams arrive as
// fast as the kernel accepts them. A packet that is looked up during a change must still find a backend.
// Otherwise it reaches the host itself, which refuses it. If a change is a single transaction, that happens
// to about one packet in 10,000.
func TestPacketsDuringChanges(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	const (
		most      = 4
		published = 8080
	)
	duration := time.Duration(repeat.Times(200, 2000, 5000)) * time.Millisecond // A second has about 40,000 datagrams.
	node := netip.MustParseAddr("192.0.2.1")
	state := func(backends int) *api.NodeState {
		s := with(cluster(1, most), 0, backends)
		for _, e := range s.Endpoints {
			e.Ports[0].Protocol, e.Ports[0].Published = "udp", published
		}
		return s
	}
	own := []netip.Addr{node}
	for _, b := range endpoint("service00000", 0, most).Backends {
		own = append(own, b.Networks[0].Addr.Addr())
	}
	for i, a := range own {
		parsed := &netlink.Addr{IPNet: &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(32, 32)}}
		if err := netlink.AddrAdd(lo, parsed); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = netlink.AddrDel(lo, parsed) })
		if i == 0 {
			continue
		}
		l, err := net.ListenPacket("udp4", netip.AddrPortFrom(a, 80).String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
	}
	p := newMesh(zaptest.NewLogger(t))
	p.forget = func(stale) error { return nil } // skip the conntrack cleanup, which takes longer than the changes
	t.Cleanup(func() {
		_ = p.Clear(ctx)
		_ = netlink.ConntrackTableFlush(netlink.ConntrackTable)
	})
	if err := p.Set(ctx, state(most)); err != nil {
		t.Fatal(err)
	}

	before, end := refusedDatagrams(t), time.Now().Add(duration)
	var senders sync.WaitGroup
	sent := make([]int, 2)
	for i := range sent {
		senders.Go(func() { sent[i] = sendFromManyPorts(t, node, published, uint16(2000+i*30000), end) })
	}
	senders.Go(func() {
		for time.Now().Before(end) { // keep flushing conntrack, so that each datagram is the first of a connection
			time.Sleep(100 * time.Millisecond)
			_ = netlink.ConntrackTableFlush(netlink.ConntrackTable)
		}
	})
	changes := 0
	for n := 1; time.Now().Before(end); n = 1 + most - n {
		if err := p.Set(ctx, state(n)); err != nil {
			t.Fatal(err)
		}
		changes++
	}
	senders.Wait()
	t.Logf("%d datagrams, %d changes", sent[0]+sent[1], changes)
	if n := refusedDatagrams(t) - before; n > 0 {
		t.Errorf("%d of %d datagrams found no backend", n, sent[0]+sent[1])
	}
}

// sendFromManyPorts sends datagrams from consecutive source ports, and returns how many it sent.
func sendFromManyPorts(t *testing.T, to netip.Addr, port, from uint16, end time.Time) (sent int) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_RAW)
	if err != nil {
		t.Error(err)
		return 0
	}
	defer unix.Close(fd)
	const header, ports = 20, 28000
	b := make([]byte, header+8)
	b[0], b[3], b[8], b[9] = 0x45, byte(len(b)), 64, unix.IPPROTO_UDP
	copy(b[12:], to.AsSlice())
	copy(b[16:], to.AsSlice())
	binary.BigEndian.PutUint16(b[header+2:], port)
	binary.BigEndian.PutUint16(b[header+4:], 8)
	for ; sent%256 != 0 || time.Now().Before(end); sent++ {
		binary.BigEndian.PutUint16(b[header:], from+uint16(sent%ports))
		if err := unix.Sendto(fd, b, 0, &unix.SockaddrInet4{Addr: to.As4()}); err != nil {
			t.Error(err)
			break
		}
	}
	return sent
}

// refusedDatagrams returns how many datagrams arrived at ports of this host on which nothing listens.
func refusedDatagrams(t *testing.T) int {
	t.Helper()
	text, err := os.ReadFile("/proc/thread-self/net/snmp")
	if err != nil {
		t.Fatal(err)
	}
	var udp [][]string // names, then values
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 0 && f[0] == "Udp:" {
			udp = append(udp, f)
		}
	}
	n, err := strconv.Atoi(udp[1][slices.Index(udp[0], "NoPorts")])
	if err != nil {
		t.Fatal(err)
	}
	return n
}
