package router

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// halfOpenTime is how long a WebSocket may stay open after one side has closed it.
const halfOpenTime = 10 * time.Second

// switchProtocols copies data between the client and the task after a protocol upgrade, until they close the
// connection.
func (s *handler) switchProtocols(x *exchange, resp *http.Response) error {
	task, ok := resp.Body.(io.ReadWriteCloser)
	if !ok || !strings.EqualFold(resp.Header.Get("Upgrade"), x.upgrade) {
		_ = resp.Body.Close()
		return fmt.Errorf("the client requested protocol %q, but the task switched to %q", x.upgrade, resp.Header.Get("Upgrade"))
	}
	defer task.Close()
	conn, rw, err := http.NewResponseController(x.ResponseWriter).Hijack()
	if err != nil {
		return fmt.Errorf("switch protocols: %w", err)
	}
	defer conn.Close()
	x.status = resp.StatusCode
	for i := len(x.hooks) - 1; i >= 0; i-- {
		x.hooks[i](resp.StatusCode, resp.Header)
	}
	resp.Body = nil  // Response.Write would otherwise read the body.
	resp.Status = "" // Drop the status text from the task, because Response.Write does not validate it.
	if err := errors.Join(resp.Write(rw), rw.Flush()); err != nil {
		return nil // The client disconnected.
	}
	var both sync.WaitGroup
	both.Go(func() {
		s.relay(task, rw.Reader)
		s.closeWrite(x, task)
	})
	x.bytes = s.relay(conn, task)
	s.closeWrite(x, conn)
	both.Wait()
	return nil
}

// closeWrite closes one direction of a connection. For a WebSocket, it also limits how long the other direction stays open.
func (s *handler) closeWrite(x *exchange, to io.Closer) {
	if w, ok := to.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		if c, ok := to.(net.Conn); ok && strings.EqualFold(x.upgrade, "websocket") {
			_ = c.SetReadDeadline(time.Now().Add(halfOpenTime))
		}
		return
	}
	_ = to.Close()
}

// idleBuffer is the size of the buffer with which an upgraded connection waits for data.
const idleBuffer = 512

// relay copies from one side of an upgraded connection to the other until an error. Most WebSockets are idle, so it takes
// a large buffer only while data keeps arriving.
func (s *handler) relay(to io.Writer, from io.Reader) (copied int64) {
	small := make([]byte, idleBuffer)
	var large *[bufferSize]byte
	for buf := small; ; {
		n, err := from.Read(buf)
		if n > 0 {
			written, writeErr := to.Write(buf[:n])
			copied, err = copied+int64(written), errors.Join(err, writeErr)
		}
		isBusy := err == nil && n >= idleBuffer
		switch {
		case isBusy && large == nil:
			large = s.buffers.get()
			buf = large[:]
		case !isBusy && large != nil:
			s.buffers.put(large)
			large, buf = nil, small
		}
		if err != nil {
			return copied
		}
	}
}
