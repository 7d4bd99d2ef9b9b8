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

// refusal is the HTTP response to a request that has exceeded a limit. It replaces the handler's own
// response, which would describe only a consequence of the limit, such as a failed read.
type refusal struct {
	status int
	text   string
}

// Error implements error.
func (r *refusal) Error() string { return r.text }

var (
	errTooManyRequests = &refusal{http.StatusTooManyRequests, "429: this node has too many unfinished requests. Try again in a moment."}
	errSlow            = &refusal{http.StatusRequestTimeout, "408: the body of the request arrived too slowly. Try again on a faster connection."}
)

// renewBytes is how many more bytes of a request body must arrive before the request counts as the newest
// again, which makes it the last to be evicted.
const renewBytes = 16 << 10

// exchange tracks one HTTP request that is subject to RequestLimits. It is also the http.ResponseWriter that
// the request's handler gets.
//
// Errors from setting deadlines are ignored, because they mean that the connection is already closed or that
// the server has the whole body in memory.
type exchange struct {
	http.ResponseWriter
	of      *requests
	control *http.ResponseController
	from    net.Addr
	http1   bool
	expects bool // true if the request has an Expect header
	start   time.Time
	cancel  context.CancelFunc
	place   Place

	reading  sync.Mutex // held while the request body is read; protects the fields that follow
	body     io.Reader
	length   int64 // the length of the request body; -1 if unknown
	received int64
	asked    bool // true once a read of the body has begun, which makes net/http send "100 Continue" if the client expects it

	mu        sync.Mutex
	deadline  time.Time // the deadline of the read in progress; zero if no read is in progress
	uploading bool      // true until the request body has arrived completely
	begun     bool      // true once writing the response has begun
	ended     bool      // true once the handler has returned, after which the ResponseController must not be used
	refused   *refusal
	replaced  bool // true if an error response for an exceeded limit was sent instead of the handler's response
}

// begin starts tracking an HTTP request. It returns the exchange and the request to pass to the handler. That
// request's context is canceled if the limit on concurrent requests does not admit it.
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
		// Close is a no-op because the server closes the body itself. Closing the body earlier would block on
		// the client.
		r.Body = io.NopCloser(readerFunc(x.readBody))
	}
	x.place = q.limiter.Add(x.from, func() { x.refuse(errTooManyRequests) })
	x.place.Keep(r.ContentLength == 0)
	return x, r
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// refuse interrupts the handler because the request has exceeded a limit.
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

// beginRead sets the deadline for the next read of the request body, or returns an error if the body can no
// longer be read.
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
	x.place.Keep(true) // Protect the request from eviction, because from now on the client is waiting for the server.
	if x.begun {
		x.place.Leave()
	}
}

// beginResponse must be called before any part of the response is written. It returns false if the handler's
// response must be discarded.
func (x *exchange) beginResponse() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.begun {
		return !x.replaced
	}
	x.begun = true
	if x.refused == nil && !x.deadline.IsZero() && !time.Now().Before(x.deadline) {
		// Check the deadline here too, because net/http cancels the request before the read returns its
		// timeout error.
		x.refused = errSlow
	}
	x.replaced = x.refused != nil
	if x.replaced {
		clear(x.Header())
	}
	if x.http1 && (x.uploading || x.replaced) {
		// Without "Connection: close", net/http would wait for the rest of the request body before it sends
		// the response.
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

// FlushError flushes the response to the client and returns any error. http.ResponseController calls this method.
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
		return nil, nil, errTooManyRequests
	}
	return x.control.Hijack()
}

// Unwrap gives http.ResponseController access to the deadlines.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// beginWrite counts a response write against the request limit until the returned function is called, because
// the write may block on a slow client.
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

// end must be called when the handler has returned. A goroutine of a reverse proxy may still be reading the
// request body at that time.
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

	// Wait for any read in progress to finish. If net/http had to interrupt the read itself, it would clear
	// the deadline and then wait for the rest of the request body.
	x.reading.Lock()
	defer x.reading.Unlock()
	if !unfinished || !x.http1 {
		return
	}
	_ = x.control.SetReadDeadline(time.Now().Add(lingerTime))
	if x.expects && x.asked {
		// net/http normally gives a client that is still uploading time to read the response, but it does not
		// do so after "100 Continue". Flush the response and drain the body here instead.
		_ = x.control.SetWriteDeadline(time.Now().Add(x.of.limits.WriteTime))
		_ = x.control.Flush()
		_, _ = io.Copy(io.Discard, x.body)
	}
}
