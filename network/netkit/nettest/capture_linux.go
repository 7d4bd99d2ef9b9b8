package nettest

import (
	"bytes"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Capture records the packets on the interfaces of a network namespace.
type Capture struct {
	t    testing.TB
	file *os.File
	done chan struct{}

	mu    sync.Mutex
	heard []byte
}

// Listen captures the traffic of an interface in the caller's network namespace until the test ends. If the
// name is empty, the traffic of all interfaces is captured.
func Listen(t testing.TB, iface string) *Capture {
	t.Helper()
	c, err := Open(t, iface)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Open is like Listen, but returns an error, for use in goroutines that must not call t.Fatal.
func Open(t testing.TB, iface string) (*Capture, error) {
	at := &unix.SockaddrLinklayer{Protocol: htons(unix.ETH_P_ALL)}
	if iface != "" {
		link, err := netlink.LinkByName(iface)
		if err != nil {
			return nil, fmt.Errorf("listen to %s: %w", iface, err)
		}
		at.Ifindex = link.Attrs().Index
	}
	// with protocol 0, the socket receives no packets until it is bound
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err == nil {
		err = unix.Bind(fd, at)
	}
	if err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 256<<20)
	}
	if err != nil {
		return nil, fmt.Errorf("listen on the wire: %w", err)
	}
	c := &Capture{t: t, file: os.NewFile(uintptr(fd), "wire"), done: make(chan struct{})}
	go func() {
		defer close(c.done)
		buf := make([]byte, 1<<17)
		for {
			n, err := c.file.Read(buf)
			if err != nil {
				c.drain(fd, buf)
				return
			}
			c.record(buf[:n])
		}
	}()
	t.Cleanup(c.stop)
	return c, nil
}

func htons(v uint16) uint16 { return v<<8 | v>>8 }

func (c *Capture) record(packet []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard = append(c.heard, packet...)
}

// drain records the packets that are still queued in the socket. On a busy machine, the reading goroutine may
// be far behind.
func (c *Capture) drain(fd int, buf []byte) {
	for began := time.Now(); time.Since(began) < maxDrainTime; {
		n, err := unix.Read(fd, buf)
		if err != nil {
			return
		}
		c.record(buf[:n])
	}
}

// maxDrainTime limits how long a stopping capture reads queued packets, in case the traffic never pauses.
const maxDrainTime = 5 * time.Second

func (c *Capture) stop() {
	_ = c.file.SetReadDeadline(time.Now()) // setting the deadline fails only if the capture was already stopped
	<-c.done
	_ = c.file.Close()
}

// Heard reports whether the given text appears in the packets captured so far.
func (c *Capture) Heard(words string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Contains(c.heard, []byte(words))
}

// Without stops the capture and fails the test if any text in the absent list was captured. It also fails the
// test if the text in the present parameter was not captured, because that text proves that the capture
// worked.
func (c *Capture) Without(present string, absent ...string) {
	c.t.Helper()
	c.stop()
	if !c.Heard(present) {
		c.t.Errorf("%q was not seen on the wire: the capture proves nothing", present)
	}
	for _, word := range absent {
		if c.Heard(word) {
			c.t.Errorf("%q is in the clear on the wire", word)
		}
	}
}
