package router

import (
	"net"
	"runtime"

	"golang.org/x/sys/unix"
)

// Sending a packet costs far more than the system call that writes its data. So where more data is about to follow,
// a client connection writes with MSG_MORE, and the kernel keeps a partly filled packet until the proxy pushes it.

// The push modes say when the kernel sends a partly filled packet.
const (
	pushAtOnce int32 = iota
	// pushAfterYield is for HTTP/2. net/http writes the headers and the body of each response separately.
	pushAfterYield
	// pushAtClose is for the end of the last response, which shares its packet with TLS's close_notify and with the FIN.
	pushAtClose
)

func setPushMode(c net.Conn, mode int32) {
	if below := connBelow(c); below != nil {
		below.pushMode.Store(mode)
	}
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	mode := c.pushMode.Load()
	if mode == pushAtOnce {
		return c.quickConn.Write(p)
	}
	n, err := c.send(p, unix.MSG_MORE)
	if mode == pushAfterYield && !c.isPushScheduled.Swap(true) {
		go c.yieldAndPush()
	}
	return n, err
}

// yieldAndPush lets the goroutines that are ready add their frames, and then sends the packet. It waits for no timer and
// no I/O, so it does not delay a stream.
func (c *conn) yieldAndPush() {
	runtime.Gosched()
	c.isPushScheduled.Store(false)
	// Setting TCP_NODELAY sends the pending data, see tcp(7). That fails only on a closed connection.
	_ = c.raw.Control(setNoDelay)
}
