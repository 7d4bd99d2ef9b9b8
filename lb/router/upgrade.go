package router

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

// halfOpenTime is how long a WebSocket may stay open after one side has closed it.
const halfOpenTime = 10 * time.Second

// switchProtocols completes a protocol upgrade, and starts a tunnel between the client and the task.
func (s *handler) switchProtocols(x *exchange, resp *http.Response) error {
	task, ok := resp.Body.(io.ReadWriteCloser)
	if !ok || !strings.EqualFold(resp.Header.Get("Upgrade"), x.upgrade) {
		_ = resp.Body.Close()
		return fmt.Errorf("the client requested protocol %q, but the task switched to %q", x.upgrade, resp.Header.Get("Upgrade"))
	}
	conn, rw, err := http.NewResponseController(x.ResponseWriter).Hijack()
	if err != nil {
		_ = task.Close()
		return fmt.Errorf("switch protocols: %w", err)
	}
	x.status = resp.StatusCode
	x.returnID(resp.Header)
	for i := len(x.hooks) - 1; i >= 0; i-- {
		x.hooks[i](resp.StatusCode, resp.Header)
	}
	resp.Body = nil  // Response.Write would otherwise read the body.
	resp.Status = "" // Drop the status text from the task, because Response.Write does not validate it.
	if err := errors.Join(resp.Write(rw), rw.Flush()); err != nil {
		_ = conn.Close()
		_ = task.Close()
		return nil // The client disconnected.
	}
	buffered, _ := rw.Peek(rw.Reader.Buffered()) // This cannot fail, because it reads nothing.
	t := &tunnel{x: x.detach(), client: conn, task: task}
	if a := x.admission; a != nil {
		t.x.admission = s.sessions.admit(a.session, func() {
			_ = task.Close()
			_ = conn.Close()
		})
	}
	go t.copyToTask(bytes.Clone(buffered))
	go t.copyToClient()
	return nil
}

// tunnel is an upgraded connection. It outlives the call of the handler, whose large stack and buffers would otherwise
// stay in memory for each idle WebSocket. The process waits for tunnels as for other open requests.
type tunnel struct {
	x            *exchange
	client, task io.ReadWriteCloser
	isHalfClosed atomic.Bool
}

// detach returns a copy of the exchange that has only what the counters and the access log need. The request stays open
// until finishDetached is called on the copy.
func (x *exchange) detach() *exchange {
	x.of.open.Add(1)
	x.target.count.open.Add(1)
	x.backend.open.Add(1)
	rest := *x
	rest.r = &http.Request{Method: x.r.Method, Host: x.r.Host, Proto: x.r.Proto}
	rest.ResponseWriter, rest.original, rest.hooks, rest.table, rest.members = nil, nil, nil, nil, nil
	rest.credentials = credentials{}
	x.passed = true
	return &rest
}

func (x *exchange) finishDetached() {
	x.backend.done()
	x.of.finish(x)
	x.of.open.Add(-1)
}

// copyToTask starts with the bytes that arrived together with the request.
func (t *tunnel) copyToTask(buffered []byte) {
	defer t.endDirection(t.task)
	if len(buffered) > 0 {
		if _, err := t.task.Write(buffered); err != nil {
			return
		}
	}
	t.x.of.relay(t.task, t.client)
}

func (t *tunnel) copyToClient() {
	t.x.bytes = t.x.of.relay(t.client, t.task)
	t.endDirection(t.client)
}

// endDirection tells one side that no more data follows. The second call closes the tunnel.
func (t *tunnel) endDirection(to io.Closer) {
	t.closeWrite(to)
	if t.isHalfClosed.Swap(true) {
		_ = t.client.Close()
		_ = t.task.Close()
		t.x.finishDetached()
	}
}

// closeWrite closes one direction of a connection. For a WebSocket, it also limits how long the other direction stays open.
func (t *tunnel) closeWrite(to io.Closer) {
	if w, ok := to.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		if c, ok := to.(net.Conn); ok && strings.EqualFold(t.x.upgrade, "websocket") {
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
