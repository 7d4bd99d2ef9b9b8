package testbed

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Link describes a slow link. Delay and Loss apply to each direction, so a
// round trip takes twice the delay.
type Link struct {
	Delay time.Duration
	Loss  float64 // the fraction of packets that are lost, from 0 to 1
	Seed  uint64  // seeds the random choice of the lost packets
}

// inFlight is how many frames can be queued in each direction. Further frames are dropped.
const inFlight = 8192

// slowLink is a forwarder between two tap devices, spliced into a host's cable:
//
//	cable - bridge NAME-b - tap NAME-i - forwarder - tap NAME-o - br0
//
// Taps offload nothing, so the kernel segments packets and computes their
// checksums before the forwarder reads them.
type slowLink struct {
	taps    []*os.File
	running sync.WaitGroup
}

// Slow adds delay and loss to the host's link, or removes them if l is zero. This process forwards the
// packets, so the link breaks if the process exits while the link is slow. Packets that are in transit during
// a change are lost.
func (h *Host) Slow(l Link) error {
	if l.Delay < 0 || l.Loss < 0 || l.Loss > 1 {
		return fmt.Errorf("delay %s and loss %g: use a delay from 0, and a loss from 0 to 1", l.Delay, l.Loss)
	}
	h.stopForwarder()
	up := h.upstream()
	err := up.attach(h.Name, bridgeName)
	if err == nil && l != (Link{}) {
		err = h.startForwarder(up, l)
	}
	if err != nil {
		h.stopForwarder()
		return fmt.Errorf("change the link of %s: %w", h.Name, err)
	}
	return nil
}

func (h *Host) startForwarder(up *Host, l Link) error {
	nl, err := up.netlink()
	if err != nil {
		return err
	}
	defer nl.Close()
	splice := h.Name + "-b"
	if err := nl.LinkAdd(&netlink.Bridge{LinkAttrs: attrs(splice)}); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add bridge: %w", err)
	}
	// Otherwise the bridge would answer ARP requests for the IP addresses of its namespace.
	if err := up.onLink(splice, (*netlink.Handle).LinkSetARPOff); err != nil {
		return err
	}
	s := &slowLink{}
	h.slow = s
	for _, end := range [][2]string{{h.Name + "-i", splice}, {h.Name + "-o", bridgeName}} {
		tap, err := up.openTap(end[0])
		if err != nil {
			return err
		}
		s.taps = append(s.taps, tap)
		if err := errors.Join(up.attach(end[0], end[1]), raise(nl, end[0], nil)); err != nil {
			return err
		}
	}
	for i, from := range s.taps {
		queue := make(chan frame, inFlight)
		s.running.Go(func() { l.receive(from, queue, rand.New(rand.NewPCG(l.Seed, uint64(i)))) })
		s.running.Go(func() { deliver(queue, s.taps[1-i]) })
	}
	return errors.Join(raise(nl, splice, nil), up.attach(h.Name, splice))
}

func (h *Host) stopForwarder() {
	if h.slow == nil {
		return
	}
	for _, tap := range h.slow.taps {
		_ = tap.Close() // removes the device
	}
	h.slow.running.Wait()
	h.slow = nil
}

// openTap creates a tap device that exists until the returned file is closed.
func (h *Host) openTap(name string) (tap *os.File, err error) {
	err = h.OnNetwork(func() error {
		req, err := unix.NewIfreq(name)
		if err != nil {
			return err
		}
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, req); err != nil {
			return errors.Join(err, unix.Close(fd))
		}
		tap = os.NewFile(uintptr(fd), name)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("add tap %s: %w", name, err)
	}
	return tap, nil
}

type frame struct {
	data []byte
	due  time.Time
}

// receive reads frames from a tap and queues them, dropping some to simulate loss, until the tap is closed.
func (l Link) receive(from *os.File, queue chan<- frame, random *rand.Rand) {
	defer close(queue)
	buf := make([]byte, 1<<16)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		f := frame{data: slices.Clone(buf[:n]), due: time.Now().Add(l.Delay)}
		if binary.BigEndian.Uint16(buf[12:]) == unix.ETH_P_ARP { // in real networks, ARP does not cross a slow link
			f.due = time.Time{}
		} else if random.Float64() < l.Loss {
			continue
		}
		select {
		case queue <- f:
		default:
		}
	}
}

func deliver(queue <-chan frame, to *os.File) {
	for f := range queue {
		time.Sleep(time.Until(f.due))
		if _, err := to.Write(f.data); errors.Is(err, os.ErrClosed) {
			return
		}
	}
}

// Wait blocks until the host is removed. It returns an error if ctx is done first.
func (h *Host) Wait(ctx context.Context) error {
	p, ok := openProcess(h.pid, isFirst)
	if !ok {
		return nil
	}
	defer p.close()
	return p.wait(ctx)
}

// Traffic counts the bytes of Ethernet frames. On a link that is not slowed down, the headers of a large
// write are counted only once, because no device segments it.
type Traffic struct{ Sent, Received uint64 }

// Traffic returns the bytes that have passed through the host's link so far.
func (h *Host) Traffic() (t Traffic, err error) {
	err = h.onLink(portName, func(_ *netlink.Handle, link netlink.Link) error {
		t = Traffic{Sent: link.Attrs().Statistics.TxBytes, Received: link.Attrs().Statistics.RxBytes}
		return nil
	})
	return t, err
}
