package wireguard

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/tun"
)

// largePackets are the tun offload flags that let the kernel send and receive a large tunneled packet without
// segmenting it. They are TUN_F_UDP_TUNNEL_GSO and TUN_F_UDP_TUNNEL_GSO_CSUM, which were added in Linux 6.17,
// and the flags that those two require.
const largePackets = unix.TUN_F_CSUM | unix.TUN_F_TSO4 | 0x80 | 0x100

// maxPacketsPerRead is the maximum number of ordinary, non-GSO packets that one Read returns. Each peer has a queue of a
// thousand batches, with a 64 KB buffer per packet. If packets arrive faster than they can be encrypted,
// memory use grows with the batch size.
const maxPacketsPerRead = 8

// tunDevice is a tun device that reads and writes many packets per call. With one packet per batch, most of
// the work would be per-batch overhead, such as waking the goroutines that encrypt and send.
type tunDevice struct {
	tun.Device // handles everything except reading and writing packets
	raw        syscall.RawConn
	header     int // size of the virtio header in front of each packet

	// These fields are used by Read, which only one goroutine calls.
	in   []byte
	rest gsoPacket // the remaining segments of the last large packet

	// These fields are used by Write, which the goroutines of all peers call.
	writing sync.Mutex
	merger  coalescer
	packets [][]byte
	ahead   [maxHeaderBytes]byte
	pieces  []unix.Iovec
}

// OpenTun creates a persistent tun device, or takes over an existing persistent device. The device survives
// the exit of this process, together with its addresses, its routes and the connections that use them.
func OpenTun(name string, mtu int) (tun.Device, error) {
	dev, err := createTun(name, mtu, largePackets)
	if err != nil {
		return nil, err
	}
	if err := dev.(*tunDevice).control(func(fd int) error { return unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1) }); err != nil {
		return nil, errors.Join(fmt.Errorf("make %s persistent: %w", name, err), dev.Close())
	}
	return dev, nil
}

// createTun creates a tun device. It disables offloads if the kernel does not support them.
func createTun(name string, mtu, offloads int) (tun.Device, error) {
	fd, err := unix.Open(tunPath, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", tunPath, err)
	}
	if err := attach(fd, name); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	// Create the os.File only now, because the Go runtime cannot poll the descriptor before it is attached to
	// an interface.
	file := os.NewFile(uintptr(fd), tunPath)
	d := &tunDevice{in: make([]byte, tunnelHeader+1<<16)}
	if d.raw, err = file.SyscallConn(); err == nil {
		d.Device, err = tun.CreateTUNFromFile(file, mtu)
	}
	if err == nil {
		// Set the offloads after the library has initialized the device, because the library sets different
		// offloads for its own Read.
		err = d.control(func(fd int) (err error) {
			d.header, err = offload(fd, offloads)
			return err
		})
	}
	if err != nil {
		return nil, errors.Join(err, file.Close()) // Closing the tun device's file also removes the network interface.
	}
	return d, nil
}

func (d *tunDevice) control(f func(fd int) error) (err error) {
	return errors.Join(d.raw.Control(func(fd uintptr) { err = f(int(fd)) }), err)
}

func attach(fd int, name string) error {
	ifr, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	ifr.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, ifr); err != nil {
		return fmt.Errorf("attach %s to %s: %w", tunPath, name, err)
	}
	return nil
}

// offload enables the given tun offloads, or disables all offloads if the kernel lacks any of them. It
// returns the length of the resulting virtio header.
func offload(fd, offloads int) (header int, err error) {
	if offloads != 0 &&
		unix.IoctlSetPointerInt(fd, unix.TUNSETVNETLE, 1) == nil &&
		unix.IoctlSetPointerInt(fd, unix.TUNSETVNETHDRSZ, tunnelHeader) == nil &&
		unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, offloads) == nil {
		return tunnelHeader, nil
	}
	if err := unix.IoctlSetPointerInt(fd, unix.TUNSETVNETHDRSZ, plainHeader); err != nil {
		return 0, fmt.Errorf("set the virtio header length: %w", err)
	}
	if err := unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, 0); err != nil {
		return 0, fmt.Errorf("set offloads: %w", err)
	}
	return plainHeader, nil
}

func (d *tunDevice) BatchSize() int { return conn.IdealBatchSize }

// Read waits for a packet and also returns the packets that are already available: all segments of a large
// packet, or a few ordinary packets.
func (d *tunDevice) Read(bufs [][]byte, sizes []int, offset int) (n int, err error) {
	closed := d.raw.Read(func(fd uintptr) bool {
		for n < len(bufs) {
			if d.rest.more() {
				sizes[n] = d.rest.next(bufs[n][offset:])
				n++
				continue
			}
			if n >= maxPacketsPerRead {
				break
			}
			var length int
			if length, err = ignoringEINTR(func() (int, error) { return unix.Read(int(fd), d.in) }); err != nil {
				return n > 0 || err != unix.EAGAIN
			}
			if packet := d.received(length); packet != nil {
				sizes[n] = copy(bufs[n][offset:], packet)
				n++
			}
		}
		return true
	})
	switch {
	case n > 0:
		return n, nil // Return the packets now. Any error will occur again on the next call.
	case closed != nil || errors.Is(err, unix.EBADFD): // This process closed the device, or the interface was removed.
		return 0, os.ErrClosed
	default:
		return 0, err
	}
}

// received returns the packet that was just read, or stores a large packet in d.rest for segmentation. It
// drops packets that it cannot handle, because returning an error would shut down the device.
func (d *tunDevice) received(length int) (packet []byte) {
	if length <= d.header {
		return nil
	}
	h, packet := virtio(d.in[:d.header]), d.in[d.header:length]
	if h.gso() == unix.VIRTIO_NET_HDR_GSO_NONE && h.complete(packet) {
		return packet
	}
	if d.header == tunnelHeader {
		if s, ok := newGSOPacket(h, packet); ok {
			d.rest = s
		}
	}
	return nil
}

// Write passes packets to the kernel. It merges consecutive packets of a connection if the kernel supports that.
func (d *tunDevice) Write(bufs [][]byte, offset int) (int, error) {
	d.writing.Lock()
	defer d.writing.Unlock()
	d.packets = d.packets[:0]
	for _, b := range bufs {
		d.packets = append(d.packets, b[offset:])
	}
	var errs error
	if d.header != tunnelHeader {
		for _, p := range d.packets {
			errs = errors.Join(errs, d.writeOne(p))
		}
		return len(bufs), errs
	}
	for _, r := range d.merger.plan(d.packets) {
		if r.count == 1 {
			errs = errors.Join(errs, d.writeOne(d.packets[r.first]))
		} else {
			errs = errors.Join(errs, d.writeRun(r))
		}
	}
	return len(bufs), errs
}

func (d *tunDevice) writeOne(packet []byte) error {
	clear(d.ahead[:d.header])
	d.pieces = appendPiece(appendPiece(d.pieces[:0], d.ahead[:d.header]), packet)
	return d.write()
}

func (d *tunDevice) writeRun(r mergedPacket) error {
	d.pieces = appendPiece(d.pieces[:0], r.header(d.ahead[:], d.packets[r.first]))
	for i, n := r.first, 0; n < r.count; i, n = d.merger.next[i], n+1 {
		d.pieces = appendPiece(d.pieces, d.packets[i][r.data:])
	}
	return d.write()
}

func appendPiece(pieces []unix.Iovec, b []byte) []unix.Iovec {
	piece := unix.Iovec{Base: unsafe.SliceData(b)}
	piece.SetLen(len(b))
	return append(pieces, piece)
}

// write writes the buffers in d.pieces as one packet.
func (d *tunDevice) write() (err error) {
	closed := d.raw.Write(func(fd uintptr) bool {
		_, err = ignoringEINTR(func() (int, error) {
			n, _, errno := unix.Syscall(unix.SYS_WRITEV, fd, uintptr(unsafe.Pointer(unsafe.SliceData(d.pieces))), uintptr(len(d.pieces)))
			if errno != 0 {
				return 0, errno
			}
			return int(n), nil
		})
		return !errors.Is(err, unix.EAGAIN)
	})
	if closed != nil || errors.Is(err, unix.EBADFD) {
		return os.ErrClosed
	}
	return err
}

func ignoringEINTR(f func() (int, error)) (int, error) {
	for {
		if n, err := f(); !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}
