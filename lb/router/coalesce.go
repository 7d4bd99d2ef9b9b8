package router

import (
	"bytes"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Sending a packet costs far more than copying its data. So where more data is about to follow, a client connection
// delays its writes.

// The push modes say when written data is sent.
const (
	pushAtOnce int32 = iota
	// pushAfterYield is for HTTP/2. net/http writes the headers and the body of each response separately.
	pushAfterYield
	// pushAtClose is for the end of the last response, which shares its packet with TLS's close_notify and with the FIN.
	pushAtClose
)

const (
	// maxBatch limits the bytes that a connection collects. It has room for three full TLS records.
	maxBatch = 50 << 10
	// lastBatchTime is how long a closed connection waits for a slow client to take the collected bytes.
	lastBatchTime = time.Minute
)

func setPushMode(c net.Conn, mode int32) {
	if below := connBelow(c); below != nil {
		below.pushMode.Store(mode)
	}
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	switch c.pushMode.Load() {
	case pushAfterYield:
		return c.writeBatched(p)
	case pushAtClose:
		return c.send(p, unix.MSG_MORE)
	}
	return c.quickConn.Write(p)
}

// batch holds the bytes that Write has accepted, and that the kernel does not have yet.
type batch struct {
	mu   sync.Mutex                   // It is held while sending, so a slow client blocks further writes.
	data atomic.Pointer[bytes.Buffer] // nil if there are no bytes. Close checks that without waiting for mu.
	err  error                        // The error of the last attempt to send.
}

var batchBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func (c *conn) writeBatched(p []byte) (int, error) {
	c.batch.mu.Lock()
	defer c.batch.mu.Unlock()
	if data := c.batch.data.Load(); data != nil && data.Len()+len(p) > maxBatch {
		c.pushLocked()
	}
	if c.batch.err != nil {
		return 0, c.batch.err
	}
	if c.batch.data.Load() == nil {
		c.batch.data.Store(batchBuffers.Get().(*bytes.Buffer))
		go c.yieldAndPush()
	}
	return c.batch.data.Load().Write(p)
}

// yieldAndPush lets the goroutines that are ready add their frames, and then sends the batch. It waits for no timer, so
// it does not delay a stream.
func (c *conn) yieldAndPush() {
	runtime.Gosched()
	c.push()
}

// pushLast sends the batch before the socket is closed. It needs a new deadline, because closing TLS sets one in the past.
func (c *conn) pushLast() {
	_ = c.SetWriteDeadline(time.Now().Add(lastBatchTime))
	c.push()
}

func (c *conn) push() {
	c.batch.mu.Lock()
	defer c.batch.mu.Unlock()
	c.pushLocked()
}

// pushLocked sends the batch. After an error, the rest stays for pushLast.
func (c *conn) pushLocked() {
	data := c.batch.data.Load()
	if data == nil {
		return
	}
	_, c.batch.err = data.WriteTo(&c.quickConn)
	if c.batch.err == nil {
		batchBuffers.Put(c.batch.data.Swap(nil))
	}
}
