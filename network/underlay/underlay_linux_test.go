package underlay

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/network/underlay/paths"
)

const (
	port     = 2378
	patience = time.Minute
)

// TestMain lets the test binary also act as the helper process that runs a WireGuard device.
func TestMain(m *testing.M) {
	logf := func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
	var err error
	switch {
	case len(os.Args) == 3 && os.Args[1] == "serve":
		err = serve(context.Background(), os.Args[2], logf)
	case len(os.Args) == 3 && os.Args[1] == "plain":
		err = servePlain(os.Args[2])
	default:
		os.Exit(m.Run())
	}
	if err != nil {
		logf("%v", err)
		os.Exit(1)
	}
}

type node struct {
	*Device
	host *testbed.Host
	Config
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// nodes gives each host an underlay device that is not started yet. The first node is the relay.
func nodes(t testing.TB, hosts ...*testbed.Host) (all []*node) {
	for i, h := range hosts {
		socket := filepath.Join(t.TempDir(), "s")
		n := &node{&Device{command: []string{must(os.Executable()), "serve", socket}, socket: socket}, h, Config{
			Private: must(wgtypes.GeneratePrivateKey()), Port: port, Addr: netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 19, 0, byte(i + 1)}), 17),
		}}
		t.Cleanup(func() { check(t, h.OnNetwork(n.Remove)) })
		all = append(all, n)
	}
	for _, n := range all {
		for i, other := range all {
			n.Peers = append(n.Peers, Peer{
				Addr: other.Addr.Addr(), Keys: []paths.Key{other.Private.PublicKey()}, Relay: i == 0,
				Endpoints: []netip.AddrPort{netip.AddrPortFrom(other.host.IP, port)},
			})
		}
	}
	return all
}

func set(t testing.TB, all ...*node) {
	t.Helper()
	for _, n := range all {
		check(t, n.host.OnNetwork(func() error { return n.Set(t.Context(), n.Config) }))
	}
}

// connect returns both ends of a TCP connection from one host to an IP address of another host.
func connect(t testing.TB, from, to *testbed.Host, addr netip.Addr) (near, far net.Conn) {
	t.Helper()
	var l net.Listener
	check(t, to.OnNetwork(func() (err error) {
		l, err = net.Listen("tcp", netip.AddrPortFrom(addr, 0).String())
		return err
	}))
	defer l.Close()
	check(t, from.OnNetwork(func() (err error) {
		near, err = net.DialTimeout("tcp", l.Addr().String(), patience)
		return err
	}))
	far = must(l.Accept())
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	return near, far
}

// echo returns a function that sends data from node a to node b and back, always over the same connection.
func echo(t *testing.T, a, b *node) func(why string) {
	near, far := connect(t, a.host, b.host, b.Addr.Addr())
	go func() { _, _ = io.Copy(far, far) }()
	return func(why string) {
		t.Helper()
		start := time.Now()
		sent, got := make([]byte, 200_000), make([]byte, 200_000)
		_, _ = rand.Read(sent)
		check(t, near.SetDeadline(start.Add(patience)))
		go func() { _, _ = near.Write(sent) }()
		if _, err := io.ReadFull(near, got); err != nil || !bytes.Equal(got, sent) {
			t.Fatalf("%s: the data did not come back: %v\n%+v\n%+v", why, err, must(a.Status(t.Context(), false)), must(b.Status(t.Context(), false)))
		}
		t.Logf("%s: %s", why, time.Since(start).Round(time.Millisecond))
	}
}

func (n *node) await(t testing.TB, to *node, want func(api.Path) bool) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		s, err := n.Status(t.Context(), true)
		for _, p := range s.Paths {
			if p.To == to.Addr.Addr() && want(p) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("paths: %+v", s))
	})
}

func is(kind api.PathKind) func(api.Path) bool {
	return func(p api.Path) bool { return p.Kind == kind }
}

func (n *node) kill(t *testing.T) {
	c := must(net.Dial("unix", n.socket))
	defer c.Close()
	check(t, must(c.(*net.UnixConn).SyscallConn()).Control(func(fd uintptr) {
		check(t, unix.Kill(int(must(unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)).Pid), unix.SIGKILL))
	}))
	_, _ = c.Read(make([]byte, 1))
	testbed.Eventually(t, patience, func() error {
		if n.runs() {
			return errors.New("it still runs")
		}
		return nil
	})
}

// TestAConnectionOutlivesEverything checks that a connection survives disruptions. It uses two home networks
// behind NAT that have the same private IP addresses, and a relay.
func TestAConnectionOutlivesEverything(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 3, testbed.WithoutEngines())
	homeA, homeB := testbed.Behind(t, testbed.PortRestricted, bed.Host(1)), testbed.Behind(t, testbed.PortRestricted, bed.Host(2))
	all := nodes(t, bed.Host(0), bed.Host(1), bed.Host(2))
	relay, a, b := all[0], all[1], all[2]
	set(t, all...)
	passes := echo(t, a, b)
	passes("at first")
	a.await(t, b, is(api.PathDirect))

	b.kill(t)
	set(t, b)
	passes("after a restart of the process")

	testbed.Must(t, b.host.Run(t.Context(), "ip", "link", "set", "shoalnet", "down"))
	passes("after the interface was set down")

	next := must(wgtypes.GeneratePrivateKey())
	for _, n := range all {
		n.Peers[1].Keys = append(n.Peers[1].Keys, next.PublicKey())
	}
	set(t, all...)
	a.Private = next
	set(t, a)
	passes("with a new key")

	check(t, homeA.ChangeAddress(t.Context()))
	passes("at a new address")

	check(t, homeB.SetFaults(t.Context(), testbed.Faults{MTU: 1280, BlackHole: true}))
	passes("through a black hole for large packets")
	b.await(t, a, func(p api.Path) bool { return p.Narrow })

	check(t, homeA.SetFaults(t.Context(), testbed.Faults{BlockUDP: true}))
	ctx, stop := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	wanted := make(chan struct{})
	want := sync.OnceFunc(func() { close(wanted) })
	work.Go(func() {
		_ = a.Watch(ctx, func(relays []netip.Addr) {
			if len(relays) == 1 && relays[0] == relay.Addr.Addr() {
				want()
			}
		})
	})
	a.await(t, relay, is(api.PathNone))
	select {
	case <-wanted:
	case <-time.After(patience):
		t.Fatal("no stream is asked for")
	}
	near, far := connect(t, a.host, relay.host, relay.host.IP)
	work.Go(func() { _ = a.Carry(ctx, relay.Addr.Addr(), near) })
	work.Go(func() { _ = relay.Carry(ctx, a.Addr.Addr(), far) })
	passes("without UDP")
	a.await(t, relay, is(api.PathTCP))
	a.await(t, b, is(api.PathRelay))
}

func TestAddressesInsideComeThroughTheDeviceAlone(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2, testbed.WithoutEngines())
	n, stranger := nodes(t, bed.Host(0))[0], bed.Host(1)
	set(t, n)
	testbed.Must(t, stranger.Run(t.Context(), "ip", "address", "add", "198.19.0.9/32", "dev", "lo"))
	var in net.PacketConn
	check(t, n.host.OnNetwork(func() (err error) {
		in, err = net.ListenPacket("udp4", ":4789")
		return errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/conf/all/rp_filter", []byte("0"), 0), os.WriteFile("/proc/sys/net/ipv4/conf/eth0/rp_filter", []byte("0"), 0))
	}))
	defer in.Close()
	for _, source := range []string{"198.19.0.9", stranger.IP.String()} {
		check(t, stranger.OnNetwork(func() error {
			c := must(net.DialUDP("udp4", &net.UDPAddr{IP: net.ParseIP(source)}, &net.UDPAddr{IP: n.host.IP.AsSlice(), Port: 4789}))
			_, err := c.Write([]byte(source))
			return errors.Join(err, c.Close())
		}))
	}
	check(t, in.SetDeadline(time.Now().Add(patience)))
	if _, from, err := in.ReadFrom(make([]byte, 64)); err != nil || from.(*net.UDPAddr).IP.String() != stranger.IP.String() {
		t.Errorf("the first packet came from %v: %v", from, err)
	}
}

// TestAddressesInsideLeaveThroughTheDeviceAlone checks that packets for underlay IP addresses leave the host
// only through the WireGuard device. The test adds another route to such an address, which is the effect that
// the default route has while the device is down.
func TestAddressesInsideLeaveThroughTheDeviceAlone(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2, testbed.WithoutEngines())
	n, router := nodes(t, bed.Host(0))[0], bed.Host(1)
	set(t, n)
	testbed.Must(t, router.Run(t.Context(), "ip", "address", "add", "198.19.0.9/32", "dev", "lo"))
	testbed.Must(t, n.host.Run(t.Context(), "ip", "route", "add", "198.19.0.9/32", "via", router.IP.String()))
	var in, out net.PacketConn
	check(t, router.OnNetwork(func() (err error) {
		in, err = net.ListenPacket("udp4", ":4789")
		return err
	}))
	defer in.Close()
	check(t, n.host.OnNetwork(func() (err error) {
		out, err = net.ListenPacket("udp4", ":0")
		return err
	}))
	defer out.Close()
	for _, to := range []string{"198.19.0.9", router.IP.String()} {
		// ignore the error that is returned when the firewall drops the packet
		_, _ = out.WriteTo([]byte(to), &net.UDPAddr{IP: net.ParseIP(to), Port: 4789})
	}
	check(t, in.SetDeadline(time.Now().Add(patience)))
	got := make([]byte, 64)
	if size, _, err := in.ReadFrom(got); err != nil || string(got[:size]) != router.IP.String() {
		t.Errorf("the first packet was that to %q: %v", got[:size], err)
	}
}

// TestThePortIsTaken does not run in parallel with other tests, because a process that another test forks
// keeps a closed socket open until the process calls exec.
func TestThePortIsTaken(t *testing.T) {
	n := nodes(t, testbed.Start(t, 1, testbed.WithoutEngines()).Host(0))[0]
	var other net.PacketConn
	err := n.host.OnNetwork(func() error {
		other = must(net.ListenPacket("udp4", fmt.Sprint(":", port)))
		return n.Set(t.Context(), n.Config)
	})
	if want := "UDP port 2378, which WireGuard needs between nodes"; err == nil || !bytes.Contains([]byte(err.Error()), []byte(want)) {
		t.Errorf("error %v, want %q", err, want)
	}
	check(t, other.Close())
	set(t, n)
}
