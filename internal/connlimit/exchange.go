package connlimit

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

// refusal is the response to a request that has exceeded a limit. It replaces the handler's own, which would
// describe only a consequence, such as a failed read.
type refusal struct {
	status int
	text   string
}

// Error implements error.
func (r *refusal) Error() string { return r.text }

var (
	errCrowded = &refusal{http.StatusTooManyRequests, "429: this node has too many unfinished requests. Try again in a moment."}
	errSlow    = &refusal{http.StatusRequestTimeout, "408: the body of the request arrived too slowly. Try again on a faster connection."}
)

// renewBytes is how much of a body must arrive for the request to count as the newest again.
const renewBytes = 16 << 10

// exchange is one request under RequestLimits, and the http.ResponseWriter that its handler gets.
//
// Errors of setting deadlines are ignored: either the connection is closed already, or the server has the
// whole body in memory.
type exchange struct {
	http.ResponseWriter
	of      *requests
	control *http.ResponseController
	from    net.Addr
	http1   bool
	expects bool // the request has the header Expect
	start   time.Time
	cancel  context.CancelFunc
	place   Place

	reading  sync.Mutex // held during a read of the body; it protects the following fields
	body     io.Reader
	length   int64 // -1 if unknown
	received int64
	asked    bool // a read has begun, so net/http has sent "100 Continue" if the client expects it

	mu        sync.Mutex
	deadline  time.Time // of the read in progress; zero if there is none
	uploading bool      // the body has not arrived completely
	begun     bool      // the response has begun
	ended     bool      // the handler has returned, so control must not be used any more
	refused   *refusal
	replaced  bool // the refusal was sent in place of the handler's response
}

// begin returns the exchange of a request, and the request for the handler. Its context is canceled if there is no room.
func (q *requests) begin(w http.ResponseWriter, r *http.Request) (*exchange, *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	x := &exchange{
		ResponseWriter: w,
		of:             q,
		control:        http.NewResponseController(w),
		from:           q.from(r),
		http1:          r.ProtoMajor == 1,
		expects:        r.Header.Get("Expect") != "",
		start:          time.Now(),
		cancel:         cancel,
		body:           r.Body,
		length:         r.ContentLength,
		uploading:      r.ContentLength != 0,
	}
	r = r.WithContext(ctx)
	if x.uploading {
		r.Body = io.NopCloser(readerFunc(x.readBody)) // the server closes the body; closing it earlier would wait for the client
	}
	x.place = q.limiter.Add(x.from, func() { x.refuse(errCrowded) })
	x.place.Keep(r.ContentLength == 0)
	return x, r
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// refuse interrupts the handler.
func (x *exchange) refuse(why *refusal) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.ended || x.refused != nil {
		return
	}
	x.refused = why
	x.cancel()
	if x.uploading {
		_ = x.control.SetReadDeadline(longAgo())
	}
}

func longAgo() time.Time { return time.Unix(1, 0) }

func (x *exchange) readBody(p []byte) (int, error) {
	x.reading.Lock()
	defer x.reading.Unlock()
	if err := x.beginRead(); err != nil {
		return 0, err
	}
	defer x.endRead()
	x.asked = true
	n, err := x.body.Read(p)
	before := x.received
	x.received += int64(n)
	switch {
	case errors.Is(err, io.EOF) || x.received == x.length:
		x.endUpload()
	case errors.Is(err, os.ErrDeadlineExceeded):
		x.refuse(errSlow)
	case x.received/renewBytes > before/renewBytes:
		x.place.Renew()
	}
	return n, err
}

// beginRead sets the deadline of a read, or returns why nothing can be read.
func (x *exchange) beginRead() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.ended:
		return http.ErrBodyReadAfterClose
	case x.refused != nil:
		return x.refused
	case !x.uploading:
		return io.EOF
	}
	x.deadline = x.of.limits.bodyDeadline(x.start, time.Now(), x.received)
	_ = x.control.SetReadDeadline(x.deadline)
	return nil
}

func (x *exchange) endRead() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.deadline = time.Time{}
}

func (x *exchange) endUpload() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.uploading = false
	_ = x.control.SetReadDeadline(time.Time{})
	x.place.Keep(true) // from now on, the client waits for the server
	if x.begun {
		x.place.Leave()
	}
}

// beginResponse is called before anything of the response is written. It returns false if the handler's response is discarded.
func (x *exchange) beginResponse() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.begun {
		return !x.replaced
	}
	x.begun = true
	if x.refused == nil && !x.deadline.IsZero() && !time.Now().Before(x.deadline) {
		x.refused = errSlow // net/http cancels the request before the read returns its error
	}
	x.replaced = x.refused != nil
	if x.replaced {
		clear(x.Header())
	}
	if x.http1 && (x.uploading || x.replaced) {
		// Otherwise net/http would wait for the rest of the body before it sends the response.
		x.Header().Set("Connection", "close")
	}
	if !x.uploading {
		x.place.Leave()
	}
	if x.replaced {
		x.Header().Set("Cache-Control", "no-store")
		http.Error(x.ResponseWriter, x.refused.text, x.refused.status)
	}
	return !x.replaced
}

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(status int) {
	if status < http.StatusOK && status != http.StatusSwitchingProtocols || x.beginResponse() {
		x.ResponseWriter.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (x *exchange) Write(p []byte) (int, error) {
	if !x.beginResponse() {
		return len(p), nil
	}
	defer x.beginWrite()()
	return x.ResponseWriter.Write(p)
}

// FlushError is what http.ResponseController calls to flush.
func (x *exchange) FlushError() error {
	if !x.beginResponse() {
		return nil
	}
	defer x.beginWrite()()
	return x.control.Flush()
}

// Flush implements http.Flusher.
func (x *exchange) Flush() { _ = x.FlushError() }

// Hijack implements http.Hijacker.
func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if !x.beginResponse() {
		return nil, nil, errCrowded
	}
	return x.control.Hijack()
}

// Unwrap gives http.ResponseController access to the deadlines.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// beginWrite counts a write, which may have to wait for the client, until the returned function is called.
func (x *exchange) beginWrite() (end func()) {
	_ = x.control.SetWriteDeadline(time.Now().Add(x.of.limits.WriteTime))
	var mu sync.Mutex
	writing := true
	place := x.of.limiter.Add(x.from, func() {
		mu.Lock()
		defer mu.Unlock()
		if writing {
			x.cancel()
			_ = x.control.SetWriteDeadline(longAgo())
		}
	})
	return func() {
		place.Leave()
		mu.Lock()
		defer mu.Unlock()
		writing = false
		_ = x.control.SetWriteDeadline(time.Time{})
	}
}

// end is called when the handler has returned. A goroutine of a proxy may still be reading the body then.
func (x *exchange) end() {
	defer x.place.Leave()
	defer x.cancel()
	x.mu.Lock()
	x.ended = true
	unfinished := x.uploading
	if unfinished {
		_ = x.control.SetReadDeadline(longAgo())
	}
	x.mu.Unlock()

	// If net/http had to interrupt the read, it would remove the deadline, and then wait for the rest of the body.
	x.reading.Lock()
	defer x.reading.Unlock()
	if !unfinished || !x.http1 {
		return
	}
	_ = x.control.SetReadDeadline(time.Now().Add(lingerTime))
	if x.expects && x.asked {
		// net/http gives a client that is still sending time to read the response, but not after "100 Continue".
		_ = x.control.SetWriteDeadline(time.Now().Add(x.of.limits.WriteTime))
		_ = x.control.Flush()
		_, _ = io.Copy(io.Discard, x.body)
	}
}
