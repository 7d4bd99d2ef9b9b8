package floating

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// wire is a packet socket that exchanges ARP or neighbor discovery messages about one IP address with the
// other machines on a link.
type wire struct {
	file   *os.File
	on     iface
	addr   netip.Addr
	heard  chan heard
	reader sync.WaitGroup
}

type heard struct {
	message message
	from    net.HardwareAddr
}

// checkPacketSocket returns an error if this process is not permitted to open a packet socket.
func checkPacketSocket() error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	return unix.Close(fd)
}

// openWire opens a packet socket for one IP address on an interface. It requires CAP_NET_RAW.
func openWire(on iface, a netip.Addr) (*wire, error) {
	rules, err := filter(a)
	if err != nil {
		return nil, err
	}
	// With protocol 0, the socket receives nothing until it is bound.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	program := unix.SockFprog{Len: uint16(len(rules)), Filter: (*unix.SockFilter)(unsafe.Pointer(&rules[0]))}
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program)
	if err == nil {
		protocol := etherType(a)
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: protocol<<8 | protocol>>8, Ifindex: on.index})
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("listen on %s: %w", on.name, err)
	}
	w := &wire{file: os.NewFile(uintptr(fd), on.name), on: on, addr: a, heard: make(chan heard, 16)}
	w.reader.Go(w.read)
	return w, nil
}

// read delivers received messages to w.heard until the socket is closed. If the channel is full, it drops new
// messages, which is safe because senders repeat them.
func (w *wire) read() {
	buf := make([]byte, 2048)
	for {
		n, err := w.file.Read(buf)
		if err != nil {
			close(w.heard)
			return
		}
		m, from := read(buf[:n], w.addr)
		if m == unrelated || from.String() == w.on.mac.String() {
			continue
		}
		select {
		case w.heard <- heard{m, from}:
		default:
		}
	}
}

func (w *wire) ask() error { return w.send(probeFrame(w.addr, w.on.mac)) }

func (w *wire) announce() error { return w.send(announcement(w.addr, w.on.mac)) }

func (w *wire) send(frame []byte) error {
	if _, err := w.file.Write(frame); err != nil {
		return fmt.Errorf("send on %s: %w", w.on.name, err)
	}
	return nil
}

func (w *wire) Close() {
	_ = w.file.Close()
	w.reader.Wait()
}
