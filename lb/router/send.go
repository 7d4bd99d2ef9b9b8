package router

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/lb/route"
)

// unsentError means that a task certainly did not process a request, so the request can be retried.
type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

// send forwards the request to one task. If it returns an error, nothing was written to the client.
func (s *handler) send(x *exchange, b *backend, sticky string) error {
	x.task = b.task
	if c := x.target.Sticky; c != nil && sticky != b.cookie {
		hooks := len(x.hooks)
		x.hooks = append(x.hooks, func(_ int, h http.Header) { setStickyCookie(h, c, b.cookie) })
		defer func() {
			if x.status == 0 { // The request will be retried with another task.
				x.hooks = x.hooks[:hooks]
			}
		}()
	}
	host := x.r.Host
	switch {
	case x.host != "":
		host = x.host
	case !x.target.PassHost:
		host = b.host
	}
	if err := checkRequest(x.r, host); err != nil { // Validate first, so that no partial request is written to a connection.
		b.sending.Add(-1)
		return err
	}
	if b.scheme == route.HTTP && x.upgrade == "" && (x.r.ContentLength == 0 || x.small != nil) {
		return s.sendSmall(x, b, host)
	}
	return s.sendLarge(x, b, host)
}

// sendSmall forwards a request on the fast path. The caller must have called enter on the backend.
func (s *handler) sendSmall(x *exchange, b *backend, host string) error {
	for fresh := false; ; fresh = true {
		w, kept, err := b.connect(fresh)
		if err != nil {
			b.sending.Add(-1)
			return unsentError{err}
		}
		onCancel := interruptOnCancel(x.r.Context(), w)
		before := w.sent
		err = w.write(x.r, host, x.small)
		b.sending.Add(-1)
		var resp *http.Response
		if err == nil {
			resp, err = w.read(x.r, x.early)
		}
		if err == nil {
			b.responded()
			answered := false
			defer func() {
				if !answered { // The response was not read to its end.
					onCancel.stop()
					_ = w.Close()
				}
			}()
			if x.triesOtherVersion(resp) {
				return errOtherVersion
			}
			s.answer(x, resp, w.in.Buffered)
			answered = true
			if onCancel.stop() && !resp.Close && w.in.Buffered() == 0 && !b.gone.Load() {
				b.wires.put(w, time.Now())
			} else {
				_ = w.Close()
			}
			return nil
		}
		onCancel.stop()
		unsent := w.untouched(before) && (refusedByPeer(err) || idempotent(x.r.Method))
		_ = w.Close()
		switch {
		case !unsent || x.r.Context().Err() != nil:
			return err
		case !kept:
			return unsentError{err}
		}
		// The task had closed the reused connection. A new connection may still work.
		if !b.enter() {
			return unsentError{err}
		}
	}
}

// refusedByPeer reports whether the task's side closed the connection. A timeout does not count, because the
// task may have received the request.
func refusedByPeer(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.EPIPE)
}

// idempotent reports whether it is safe to send a request with this method twice (RFC 9110, 9.2.2).
func idempotent(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return false
}

// sendLarge forwards a request with net/http, which can send the body while the response arrives. The caller
// must have called enter on the backend.
func (s *handler) sendLarge(x *exchange, b *backend, host string) error {
	x.isShared = true // After an error, the transport may still read the body and call the trace.
	var left atomic.Bool
	sent := func() {
		if left.CompareAndSwap(false, true) {
			b.sending.Add(-1)
		}
	}
	defer sent()
	ctx := httptrace.WithClientTrace(x.r.Context(), &httptrace.ClientTrace{
		WroteHeaders: sent,
		Got1xxResponse: func(code int, h textproto.MIMEHeader) error {
			x.early(&http.Response{StatusCode: code, Header: http.Header(h)})
			return nil
		},
	})
	u := *x.r.URL
	u.Scheme, u.Host = "http", b.host
	if b.scheme == route.HTTPS {
		u.Scheme = "https"
	}
	header := x.r.Header.Clone() // The transport may still read it when the next request has reused the map.
	if _, ok := header["User-Agent"]; !ok {
		header["User-Agent"] = nil // Otherwise net/http would add its own User-Agent.
	}
	out := (&http.Request{
		Method: x.r.Method, URL: &u, Host: host, Header: header, Trailer: x.r.Trailer,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, ContentLength: x.r.ContentLength,
	}).WithContext(ctx)
	body := &onceBody{Reader: x.r.Body}
	switch {
	case x.small != nil:
		out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(x.small)), nil }
		out.Body, _ = out.GetBody()
	case x.r.ContentLength != 0:
		out.Body = body
		if x.r.ProtoMajor == 1 {
			// This lets a task respond before it has read the whole body.
			_ = http.NewResponseController(x.ResponseWriter).EnableFullDuplex()
		}
	}
	resp, err := b.transport().RoundTrip(out)
	if err != nil {
		var dial dialError
		if errors.As(err, &dial) && !body.read.Load() {
			return unsentError{err}
		}
		if failed := body.failed.Load(); failed != nil && !tooLarge(err) {
			return bodyError{*failed}
		}
		return err
	}
	b.responded()
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return s.switchProtocols(x, resp)
	}
	if x.triesOtherVersion(resp) {
		_ = resp.Body.Close()
		return errOtherVersion
	}
	if out.Body == body && x.r.ProtoMajor == 1 && !body.ended(x.r.ContentLength) {
		x.Header().Set("Connection", "close") // Otherwise net/http would close the connection without telling the client.
	}
	s.answer(x, resp, nil)
	return nil
}

// early forwards an informational (1xx) response to the client.
func (x *exchange) early(resp *http.Response) {
	if resp.StatusCode == http.StatusContinue {
		return // net/http sends 100 Continue itself when the body is read.
	}
	h := x.Header()
	for k, v := range resp.Header {
		h[k] = v
	}
	x.WriteHeader(resp.StatusCode)
	for k := range resp.Header {
		delete(h, k)
	}
}

// bodyError means that the client's request body could not be read.
type bodyError struct{ error }

// onceBody wraps a client's request body. It stays open after a failed attempt, and records whether it is
// still unread and can be sent to another task.
type onceBody struct {
	io.Reader
	read   atomic.Bool
	bytes  atomic.Int64
	eof    atomic.Bool
	failed atomic.Pointer[error]
}

// ended reports whether the whole body was read. size is -1 if the length of the body is unknown.
func (b *onceBody) ended(size int64) bool { return b.eof.Load() || b.bytes.Load() == size }

func (b *onceBody) Read(p []byte) (int, error) {
	b.read.Store(true)
	n, err := b.Reader.Read(p)
	b.bytes.Add(int64(n))
	if errors.Is(err, io.EOF) {
		b.eof.Store(true)
	} else if err != nil {
		b.failed.Store(&err)
	}
	return n, err
}

// Close implements io.Closer. The server closes the body.
func (b *onceBody) Close() error { return nil }
