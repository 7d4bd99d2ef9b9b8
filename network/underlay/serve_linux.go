package underlay

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/device"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/underlay/paths"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// server is the process that runs the WireGuard device.
type server struct {
	wg      *device.Device
	bind    *bind
	wake    notify.Chan
	logf    func(format string, args ...any)
	streams atomic.Uint32 // counter that gives each stream a unique ID

	mu        sync.Mutex // serializes changes to wg
	config    Config
	firewall  *netkit.Table
	unreached []netip.Addr
	// changed is closed and replaced with a new channel whenever the list of relays that are unreachable over
	// UDP changes.
	changed chan struct{}
}

// Serve runs the WireGuard device in this process until the device is removed or ctx is canceled.
func Serve(ctx context.Context, logf func(format string, args ...any)) error {
	signal.Ignore(unix.SIGPIPE) // This process outlives its parent and the process that reads its log output.
	return serve(ctx, controlSocket, logf)
}

func serve(ctx context.Context, socket string, logf func(format string, args ...any)) error {
	// Open the device first. Only one process can have it open, which guarantees that no other process is
	// using the control socket.
	tun, err := wireguard.OpenTun(netkit.Underlay, MTU)
	if err != nil {
		return fmt.Errorf("create interface %s: %w", netkit.Underlay, err)
	}
	s := &server{wake: notify.NewChan(), logf: logf, changed: make(chan struct{}), firewall: netkit.NewTable(netkit.IPv4, tableName, zap.NewNop())}
	s.bind = newBind(s.wake)
	// Silence wireguard-go's logger. The only errors that it logs are lost packets and the removal of the device.
	s.wg = device.NewDevice(quietTun{tun}, s.bind, device.NewLogger(device.LogLevelSilent, ""))
	// Peer endpoints must remain the peers' addresses inside the WireGuard network.
	s.wg.DisableSomeRoamingForBrokenMobileSemantics()
	defer s.wg.Close()
	listener, err := listen(socket)
	if err != nil {
		return err
	}
	var work sync.WaitGroup
	defer work.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer listener.Close()
	work.Go(func() { s.tick(ctx) })
	work.Go(func() { s.followAddresses(ctx) })
	work.Go(func() { _ = netkit.OnFirewallChange(ctx, zap.NewNop(), time.Minute, s.repair) })
	work.Go(func() {
		for {
			if c, err := listener.Accept(); err == nil {
				work.Go(func() { s.answer(ctx, c) })
			} else if errors.Is(err, net.ErrClosed) || !notify.Sleep(ctx, 100*time.Millisecond) {
				return
			}
		}
	})
	select {
	case <-ctx.Done():
	case <-s.wg.Wait():
	}
	s.wg.Close() // Release the UDP port before the daemon learns that this process is exiting.
	return nil
}

func listen(socket string) (*net.UnixListener, error) {
	if err := os.MkdirAll(filepath.Dir(socket), 0o700); err != nil {
		return nil, err
	}
	_ = os.Remove(socket) // Listening fails if a stale socket file exists.
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // By the time the listener closes, the socket file may belong to the next process.
	return l, nil
}

// answer handles one control request from the daemon.
func (s *server) answer(ctx context.Context, c net.Conn) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	in := bufio.NewReader(c)
	var (
		r   request
		out answer
	)
	switch err := readLine(in, &r); {
	case err != nil:
		return
	case r.Set != nil:
		if err := s.set(*r.Set); err != nil {
			out.Error = err.Error()
		}
	case r.Status:
		if r.Measure {
			s.measure(ctx)
		}
		out.Status = new(s.bind.table.Status(time.Now()))
	case r.Watch:
		s.watch(c, in)
		return
	case r.Carry.IsValid():
		s.bind.carry(netip.AddrPortFrom(r.Carry, uint16(s.streams.Add(1))), c, in)
		return
	default:
		out.Error = "the process that serves " + netkit.Underlay + " is older than the daemon, and does not know this request"
	}
	_ = writeLine(c, out) // The daemon notices if it gets no response.
}

// measure checks all paths twenty times within a second.
func (s *server) measure(ctx context.Context) {
	for range 20 {
		s.bind.table.Measure(time.Now())
		notify.Sleep(ctx, 50*time.Millisecond)
	}
}

// watch sends the list of relays that are unreachable over UDP whenever it changes, until the connection is closed.
func (s *server) watch(c net.Conn, in *bufio.Reader) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = in.ReadByte() // The daemon sends nothing, so this read returns only when the connection closes.
	}()
	for {
		s.mu.Lock()
		unreached, changed := s.unreached, s.changed
		s.mu.Unlock()
		_ = writeLine(c, answer{Unreached: unreached}) // If the write fails, the read above fails too and ends the loop.
		select {
		case <-changed:
		case <-ended:
			return
		}
	}
}

func (s *server) set(c Config) error {
	if !c.Addr.Addr().Is4() || c.Port == 0 || c.Private == (paths.Key{}) {
		return fmt.Errorf("incomplete configuration: address %s, port %d", c.Addr, c.Port)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.Addr != s.config.Addr {
		if err := s.firewall.Set(ruleset(c.Addr.Masked())); err != nil {
			return fmt.Errorf("set the firewall rules of %s: %w", netkit.Underlay, err)
		}
		s.bind.pool.Store(new(c.Addr.Masked()))
	}
	if err := s.wg.IpcSet("private_key=" + hex.EncodeToString(c.Private[:]) + "\n"); err != nil {
		return fmt.Errorf("set the key of %s: %w", netkit.Underlay, err)
	}
	if c.Port != s.config.Port {
		if err := errors.Join(s.wg.IpcSet(fmt.Sprintf("listen_port=%d\n", c.Port)), s.wg.Up()); err != nil {
			return fmt.Errorf("open UDP port %d, which WireGuard needs between nodes: %w", c.Port, err)
		}
	}
	s.config = c
	s.setLocal()
	s.bind.table.Set(time.Now(), paths.Config{Private: c.Private, Addr: c.Addr, Metered: c.Metered, Peers: c.Peers})
	s.step()
	if err := bringUp(c.Addr); err != nil {
		return fmt.Errorf("give %s the address %s: %w", netkit.Underlay, c.Addr, err)
	}
	return nil
}

// tick drives the path table's timers until ctx is canceled.
func (s *server) tick(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-s.wake:
		}
		s.mu.Lock()
		timer.Reset(s.step())
		s.mu.Unlock()
	}
}

// step applies the path table's pending actions to the device, and returns the delay until the next step.
func (s *server) step() time.Duration {
	now := time.Now()
	actions, pause := s.bind.table.Tick(now)
	for _, a := range actions {
		if err := apply(s.wg, a); err != nil {
			s.logf("cannot configure peer %s: %v", a.Peer, err)
		}
	}
	if unreached := s.bind.table.Unreached(now); !slices.Equal(unreached, s.unreached) {
		close(s.changed)
		s.unreached, s.changed = unreached, make(chan struct{})
	}
	return pause
}

func apply(wg *device.Device, a paths.Action) error {
	switch none := (paths.Key{}); {
	case a.Remove != none:
		wg.RemovePeer(device.NoisePublicKey(a.Remove))
	case a.Add != none:
		return wg.IpcSet(fmt.Sprintf("public_key=%x\nendpoint=%s:1\nallowed_ip=%[2]s/32\n", a.Add[:], a.Peer))
	default:
		if p := wg.LookupPeer(device.NoisePublicKey(a.Handshake)); p != nil {
			p.ExpireCurrentKeypairs() // Otherwise WireGuard would wait for its own retry timer.
			return p.SendHandshakeInitiation(true)
		}
	}
	return nil
}

// followAddresses updates the path table when this host's IP addresses change, and repairs the WireGuard
// interface. It also polls, because the kernel drops events that are not read in time, and links can go up or
// down without an address event.
func (s *server) followAddresses(ctx context.Context) {
	news := make(chan netlink.AddrUpdate, 16)
	if err := netlink.AddrSubscribe(news, ctx.Done()); err != nil {
		s.logf("cannot watch this host's IP addresses; changes will be detected late: %v", err)
	}
	changes := netkit.WatchChanges(30 * time.Second)
	defer changes.Close()
	for {
		select {
		case <-ctx.Done():
			return
		case _, ok := <-news:
			if !ok {
				news = nil
			}
			if len(news) > 0 {
				continue
			}
		case <-poll.Next(2 * time.Second):
			if !changes.Due() {
				continue
			}
		}
		s.mu.Lock()
		if s.setLocal(); s.config.Addr.IsValid() {
			_ = bringUp(s.config.Addr) // This fails while the device is being removed. A later poll tries again.
		}
		s.mu.Unlock()
	}
}

func (s *server) setLocal() {
	local, err := localAddrs(s.config.Port)
	if err != nil {
		s.logf("%v", err)
		return
	}
	s.bind.table.SetLocal(time.Now(), local)
}

// repair restores the WireGuard network's firewall rules, which a reload of the host's firewall may remove.
func (s *server) repair() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := netlink.LinkByName(netkit.Underlay); err != nil || !s.config.Addr.IsValid() {
		return // The device is being removed, and its firewall rules will be removed next.
	}
	if _, err := s.firewall.Verify(); err != nil {
		s.logf("cannot restore the firewall rules: %v", err)
	}
}
