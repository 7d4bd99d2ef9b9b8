package router

import (
	"bufio"
	"errors"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Most requests are small: their whole body, if any, has arrived before the proxy forwards them. A single
// goroutine can then write the request and read the response. http.Transport needs three goroutines, which
// costs more than the rest of the proxy, so it is used only for all other requests.

const (
	// maxIdle is the maximum number of idle connections that are kept open to one task.
	maxIdle = 512
	// maxHead is the maximum size of a response's headers, in bytes.
	maxHead = 1 << 20
)

// ackTimeout is how long the task's host may take to acknowledge a request at the TCP level. After that, the
// host may have failed, so the request is sent to another task.
const ackTimeout = 10 * time.Second

// setTCPUserTimeout sets TCP_USER_TIMEOUT, so that the kernel closes a connection whose data stays unacknowledged
// for ackTimeout. The option would also close a connection whose receiver pauses reading, so it is used only
// for small requests.
func setTCPUserTimeout(_, _ string, c syscall.RawConn) (err error) {
	controlErr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(ackTimeout.Milliseconds()))
	})
	return errors.Join(controlErr, err)
}

// wire is an HTTP/1.1 connection to a task.
type wire struct {
	net.Conn
	in   *bufio.Reader
	head []byte // buffer that is reused for writing requests
	left int64  // number of bytes that may still be read
	sent uint64 // total bytes sent over all requests on this connection
	used time.Time

	parser responseParser
}

// Read implements io.Reader for the buffered reader w.in and enforces the size limit for response headers.
func (w *wire) Read(p []byte) (int, error) {
	if w.left <= 0 {
		return 0, errors.New("the headers of the response are larger than 1 MB")
	}
	n, err := w.Conn.Read(p)
	w.left -= int64(n)
	return n, err
}

// wires is a pool of idle connections to a task. The most recently used connection is last.
type wires struct {
	mu   sync.Mutex
	idle []*wire
}

func (w *wires) get() *wire {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.idle)
	if n == 0 {
		return nil
	}
	last := w.idle[n-1]
	w.idle[n-1], w.idle = nil, w.idle[:n-1]
	return last
}

func (w *wires) put(one *wire, now time.Time) {
	one.used = now
	w.mu.Lock()
	full := len(w.idle) >= maxIdle
	if !full {
		w.idle = append(w.idle, one)
	}
	w.mu.Unlock()
	if full {
		_ = one.Close()
	}
}

// closeBefore closes the connections that have been idle since t or earlier.
func (w *wires) closeBefore(t time.Time) {
	w.mu.Lock()
	n := 0
	for n < len(w.idle) && !w.idle[n].used.After(t) {
		n++
	}
	old := slices.Clone(w.idle[:n])
	w.idle = slices.Delete(w.idle, 0, n)
	w.mu.Unlock()
	for _, c := range old {
		_ = c.Close()
	}
}

// connect returns a connection to the task and reports whether it is a reused connection. If fresh is true,
// it always opens a new connection.
func (b *backend) connect(fresh bool) (w *wire, kept bool, err error) {
	if !fresh {
		if w := b.wires.get(); w != nil {
			return w, true, nil
		}
	}
	c, err := b.dial(setTCPUserTimeout)
	if err != nil {
		return nil, false, err
	}
	quick, err := newQuickConn(c.(*net.TCPConn))
	if err != nil {
		_ = c.Close()
		return nil, false, dialError{err}
	}
	w = &wire{Conn: quick, head: make([]byte, 0, 1024)}
	w.in = bufio.NewReaderSize(w, 4096)
	return w, false, nil
}

// write sends a request to the task. The request must have passed checkRequest.
func (w *wire) write(r *http.Request, host string, body []byte) error {
	b := append(w.head[:0], r.Method...)
	b = append(b, ' ')
	// Forward the request target exactly as the client sent it.
	if r.RequestURI != "" && (r.RequestURI[0] == '/' || r.RequestURI == "*") {
		b = append(b, r.RequestURI...)
	} else {
		b = append(b, r.URL.RequestURI()...)
	}
	b = append(b, " HTTP/1.1\r\nHost: "...)
	b = append(b, host...)
	b = append(b, "\r\n"...)
	for name, values := range r.Header {
		// Labels can set these headers. Skip them, because only the actual body may determine the request's length.
		if name == "Content-Length" || name == "Transfer-Encoding" {
			continue
		}
		for _, v := range values {
			b = append(b, name...)
			b = append(b, ": "...)
			b = append(b, v...)
			b = append(b, "\r\n"...)
		}
	}
	if len(body) > 0 || r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch {
		b = append(b, "Content-Length: "...)
		b = strconv.AppendInt(b, int64(len(body)), 10)
		b = append(b, "\r\n"...)
	}
	b = append(b, "\r\n"...)
	b = append(b, body...)
	w.head = b[:0]
	if cap(b) > 32<<10 {
		w.head = nil
	}
	n, err := w.Conn.Write(b)
	w.sent += uint64(n)
	return err
}

// read reads the headers of a task's HTTP response. If informational (1xx) responses arrive before the final
// response, each of them is passed to the callback named "early".
func (w *wire) read(r *http.Request, early func(*http.Response)) (*http.Response, error) {
	w.left = maxHead
	if _, err := w.in.Peek(1); err != nil {
		return nil, err
	}
	if r.Method != http.MethodHead {
		arrived, _ := w.in.Peek(w.in.Buffered())
		if resp, size, err := w.parser.parse(arrived, w.in); err == nil {
			w.left = math.MaxInt64
			_, err = w.in.Discard(size)
			return resp, err
		}
	}
	for {
		resp, err := http.ReadResponse(w.in, r)
		switch {
		case err != nil:
			return nil, err
		case resp.StatusCode == http.StatusSwitchingProtocols:
			return nil, errors.New("the task switched to another protocol, although the request did not ask for an upgrade")
		case resp.StatusCode >= 200:
			w.left = math.MaxInt64
			return resp, nil
		}
		early(resp)
	}
}

// untouched reports whether the task's host acknowledged none of the data beyond the first `before` bytes of
// the connection. This is the case if the task had already closed the connection.
func (w *wire) untouched(before uint64) bool {
	c, ok := w.Conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	var info *unix.TCPInfo
	if ctrl := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }); ctrl != nil || err != nil {
		return false
	}
	return info.Bytes_acked <= before+1 // The TCP handshake counts as one acknowledged byte.
}
