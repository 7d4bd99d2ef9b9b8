//go:build linux

package wireguard

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/device"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

const deviceMTU = 1420

// end is one end of a test connection: a network namespace with a TUN device and a tunnel over that device.
type end struct {
	*nettest.NS
	t      *testing.T
	device *tunDevice
}

// layouts holds shell commands that give host number $n the IP address 10.9.0.$n. $m is the number of the other host.
var layouts = map[string]string{
	"over IPv6": `ip -6 addr add fe80::$n/64 dev wg nodad
		ip link add v type vxlan id 7 dstport 4789 local fe80::$n remote fe80::$m dev wg
		ip link set v mtu 1350 up; ip addr add 10.9.0.$n/24 dev v`,
	"over IPv4": `ip addr add 10.8.0.$n/24 dev wg
		ip link add v type vxlan id 7 dstport 4789 local 10.8.0.$n remote 10.8.0.$m noudpcsum
		ip link set v mtu 1350 up; ip addr add 10.9.0.$n/24 dev v`,
	"over IPv4 with checksums": `ip addr add 10.8.0.$n/24 dev wg
		ip link add v type vxlan id 7 dstport 4789 local 10.8.0.$n remote 10.8.0.$m udpcsum
		ip link set v mtu 1350 up; ip addr add 10.9.0.$n/24 dev v`,
	"no tunnel": `ip addr add 10.9.0.$n/24 dev wg`,
}

func newEnd(t *testing.T, layout string, offloads, n int) *end {
	t.Helper()
	e := &end{NS: nettest.NewNS(t), t: t}
	e.Must(func() error {
		d, err := createTun("wg", deviceMTU, offloads)
		if err == nil {
			e.device = d.(*tunDevice)
		}
		return err
	})
	t.Cleanup(func() { _ = e.device.Close() })
	go func() { // The WireGuard library blocks until the device's events are read.
		for range e.device.Events() {
		}
	}()
	e.sh(fmt.Sprintf("n=%d m=%d; ip link set wg up; %s", n, 3-n, layouts[layout]))
	return e
}

func (e *end) sh(script string) {
	e.t.Helper()
	e.Must(func() error {
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	})
}

// mean returns the mean length of the packets that the kernel sent to the TUN device, and of the packets that
// the kernel received from the device.
func (e *end) mean() (sent, received uint64) {
	e.t.Helper()
	e.Must(func() error {
		link, err := netlink.LinkByName("wg")
		if err == nil {
			s := link.Attrs().Statistics
			sent, received = s.TxBytes/max(s.TxPackets, 1), s.RxBytes/max(s.RxPackets, 1)
		}
		return err
	})
	return sent, received
}

// carry forwards packets from one TUN device to another, as WireGuard does, until a device is closed.
func carry(from, to *tunDevice) error {
	bufs, sizes := make([][]byte, from.BatchSize()), make([]int, from.BatchSize())
	for i := range bufs {
		bufs[i] = make([]byte, device.MaxMessageSize)
	}
	const offset = device.MessageTransportHeaderSize
	for {
		n, err := from.Read(bufs, sizes, offset)
		if err != nil {
			return err
		}
		var out [][]byte
		for i := range n {
			out = append(out, bufs[i][:offset+sizes[i]])
		}
		_, _ = to.Write(out, offset) // The write fails while the other device is starting or closing.
	}
}

// TestTunCarries connects two network namespaces through TUN devices, with and without segmentation offload.
func TestTunCarries(t *testing.T) {
	testenv.Need(t, testenv.Root, testenv.Programs("ip"))
	type ends struct {
		layout   string
		offloads [2]int
	}
	cases := map[string]ends{
		"older kernels":       {"over IPv6", [2]int{0, 0}},
		"unknown to a kernel": {"over IPv6", [2]int{1 << 20, largePackets}},
	}
	for l := range layouts {
		cases["large packets, "+l] = ends{l, [2]int{largePackets, largePackets}}
		cases["to an older kernel, "+l] = ends{l, [2]int{largePackets, 0}}
		cases["of an older kernel, "+l] = ends{l, [2]int{0, largePackets}}
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			one, two := newEnd(t, c.layout, c.offloads[0], 1), newEnd(t, c.layout, c.offloads[1], 2)
			var there, back error
			var carried sync.WaitGroup
			carried.Go(func() { there = carry(one.device, two.device) })
			carried.Go(func() { back = carry(two.device, one.device) })

			data := content(16 << 20)
			ln := two.Listen("10.9.0.2:80")
			go func() {
				var conn net.Conn
				if err := one.Do(func() (err error) { conn, err = net.Dial("tcp4", "10.9.0.2:80"); return err }); err != nil {
					_ = ln.Close()
					return
				}
				_, _ = conn.Write(data)
				_ = conn.Close()
			}()
			conn, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.SetDeadline(time.Now().Add(time.Minute)) // The deadline keeps a failing test from hanging.
			if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%d bytes of %d arrive, or others: %v", len(got), len(data), err)
			}
			sent, _ := one.mean()
			_, received := two.mean()
			t.Logf("packets have %d bytes on the way out and %d on the way in", sent, received)
			fromLarge, toLarge := one.device.header == tunnelHeader, two.device.header == tunnelHeader
			if (sent > deviceMTU) != fromLarge {
				t.Errorf("packets have %d bytes on the way out, and the kernel has them large: %t", sent, fromLarge)
			}
			// Only check this if the sender uses large packets, because the number of small packets that
			// arrive together is random.
			if received > deviceMTU != toLarge && fromLarge {
				t.Errorf("packets have %d bytes on the way in, and the kernel has them large: %t", received, toLarge)
			}

			one.sh("ip link del wg")
			_ = two.device.Close()
			carried.Wait()
			if !errors.Is(there, os.ErrClosed) || !errors.Is(back, os.ErrClosed) {
				t.Errorf("it ends with %v and %v", there, back)
			}
		})
	}
}
