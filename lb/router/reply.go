package router

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// smallReply is how many body bytes are buffered for a response without a Content-Length header. If the whole
// body fits, the header is added.
const smallReply = 2 << 10

// reply writes an HTTP/1.1 response in the same way as http.Server. It does not support HEAD requests.
type reply struct {
	to     io.Writer // the underlying writer of out
	out    *bufio.Writer
	header http.Header
	status int
	close  bool // close the connection after this response

	known  bool     // the response has a Content-Length header
	left   int64    // body bytes still to be written, if the content length is known
	small  []byte   // the body buffered before the headers are written, if the content length is unknown
	begun  bool     // the response headers have been written
	chunks bool     // the body uses chunked encoding because its length is unknown
	trails []string // names of trailers
}

// begin resets the response writer for the next request.
func (w *reply) begin(to io.Writer, last bool) {
	w.out.Reset(to)
	clear(w.header)
	*w = reply{to: to, out: w.out, header: w.header, small: w.small[:0], close: last}
}

// SetWriteDeadline supports http.ResponseController. The deadline also applies to later requests on the
// connection until it is cleared.
func (w *reply) SetWriteDeadline(t time.Time) error {
	if c, ok := w.to.(net.Conn); ok {
		return c.SetWriteDeadline(t)
	}
	return http.ErrNotSupported
}

// Header implements http.ResponseWriter. After WriteHeader, only trailers may be set.
func (w *reply) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *reply) WriteHeader(status int) {
	switch {
	case w.status != 0:
	case status < 200:
		w.line(status)
		_ = w.header.WriteSubset(w.out, noBody) // Write errors are sticky in the buffered writer, and the end method reports them.
		_, _ = w.out.WriteString("\r\n")
		_ = w.out.Flush()
	default:
		w.status = status
		w.left, w.known = w.length()
	}
}

func (w *reply) line(status int) {
	if status == http.StatusOK {
		_, _ = w.out.WriteString("HTTP/1.1 200 OK\r\n")
		return
	}
	b := append(w.out.AvailableBuffer(), "HTTP/1.1 "...)
	b = strconv.AppendInt(b, int64(status), 10)
	b = append(b, ' ')
	if text := http.StatusText(status); text != "" {
		b = append(b, text...)
	} else {
		b = append(b, "status code "...)
		b = strconv.AppendInt(b, int64(status), 10)
	}
	_, _ = w.out.Write(append(b, "\r\n"...))
}

// noBody and notModified list the headers that are omitted from responses without a body and from 304 Not
// Modified responses.
var (
	noBody      = map[string]bool{"Content-Length": true, "Transfer-Encoding": true}
	notModified = map[string]bool{"Content-Length": true, "Transfer-Encoding": true, "Content-Type": true}
)

func (w *reply) bodiless() bool {
	return w.status == http.StatusNoContent || w.status == http.StatusNotModified
}

// head writes the status line and the response headers. first is the start of the body, or the whole body if
// all is true.
func (w *reply) head(first []byte, all bool) {
	w.begun = true
	w.line(w.status)
	h := w.header
	if c := h["Connection"]; len(c) > 0 && strings.EqualFold(c[0], "close") {
		w.close = true
	}
	if w.close {
		delete(h, "Connection")
	}
	delete(h, "Transfer-Encoding")
	for _, v := range h["Trailer"] {
		for name := range strings.SplitSeq(v, ",") {
			w.trails = append(w.trails, http.CanonicalHeaderKey(strings.TrimSpace(name)))
		}
	}
	var (
		without map[string]bool
		size    = int64(-1) // the Content-Length to add; -1 adds no header
	)
	switch {
	case w.status == http.StatusNotModified:
		without = notModified
	case w.status == http.StatusNoContent:
		without = noBody
	case w.known:
	case all && len(w.trails) == 0:
		size = int64(len(first))
	default:
		w.chunks = true
	}
	writeHeaders(w.out, h, without)
	b := w.out.AvailableBuffer()
	if _, ok := h["Date"]; !ok {
		b = append(b, "Date: "...)
		b = time.Now().UTC().AppendFormat(b, http.TimeFormat)
		b = append(b, "\r\n"...)
	}
	if size >= 0 {
		b = append(b, "Content-Length: "...)
		b = strconv.AppendInt(b, size, 10)
		b = append(b, "\r\n"...)
	}
	if _, ok := h["Content-Type"]; !ok && !w.bodiless() && len(first) > 0 && h.Get("Content-Encoding") == "" {
		b = append(b, "Content-Type: "...)
		b = append(b, http.DetectContentType(first)...)
		b = append(b, "\r\n"...)
	}
	if w.close {
		b = append(b, "Connection: close\r\n"...)
	}
	if w.chunks {
		b = append(b, "Transfer-Encoding: chunked\r\n"...)
	}
	_, _ = w.out.Write(append(b, "\r\n"...))
}

// length returns the value of the response's Content-Length header. It removes the header if the value is invalid.
func (w *reply) length() (n int64, ok bool) {
	v, ok := w.header["Content-Length"]
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(first(v)), 10, 64)
	if err != nil || n < 0 {
		delete(w.header, "Content-Length")
		return 0, false
	}
	return n, true
}

// Write implements http.ResponseWriter.
func (w *reply) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	switch {
	case w.bodiless():
		return 0, http.ErrBodyNotAllowed
	case len(p) == 0:
		return 0, nil
	case w.known && int64(len(p)) > w.left:
		// Force the connection to close, so that the client does not mistake the next response for the rest
		// of this response.
		w.left = -1
		return 0, http.ErrContentLength
	case w.known:
		w.left -= int64(len(p))
	case !w.begun && len(w.small)+len(p) <= smallReply:
		w.small = append(w.small, p...)
		return len(p), nil
	}
	if !w.begun {
		w.start(p)
	}
	return w.body(p)
}

// start writes the response headers and the buffered part of the body. next is the body data that will be
// written next.
func (w *reply) start(next []byte) {
	if len(w.small) == 0 {
		w.head(next, false)
		return
	}
	w.head(w.small, false)
	_, _ = w.body(w.small)
}

func (w *reply) body(p []byte) (int, error) {
	if !w.chunks {
		return w.out.Write(p)
	}
	size := strconv.AppendInt(w.out.AvailableBuffer(), int64(len(p)), 16)
	_, _ = w.out.Write(append(size, "\r\n"...))
	n, err := w.out.Write(p)
	if err == nil {
		_, err = w.out.WriteString("\r\n")
	}
	return n, err
}

// Flush implements http.Flusher.
func (w *reply) Flush() {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	if !w.begun {
		w.start(nil)
	}
	_ = w.out.Flush()
}

// end completes the response and returns false if the connection must be closed. If last is true, the caller
// wants the connection to be closed after this response.
func (w *reply) end(last bool) (more bool) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	if !w.begun {
		w.close = w.close || last
		w.head(w.small, true)
		if len(w.small) > 0 {
			_, _ = w.body(w.small)
		}
	}
	if w.chunks {
		_, _ = w.out.WriteString("0\r\n")
		w.trailers()
		_, _ = w.out.WriteString("\r\n")
	}
	return w.out.Flush() == nil && !w.close && (w.left == 0 || w.bodiless())
}

// trailers writes the HTTP trailers that were declared in the Trailer header or set with http.TrailerPrefix.
func (w *reply) trailers() {
	t := http.Header{}
	for _, name := range w.trails {
		if v, ok := w.header[name]; ok {
			t[name] = v
		}
	}
	for name, v := range w.header {
		if name, ok := strings.CutPrefix(name, http.TrailerPrefix); ok {
			t[name] = v
		}
	}
	_ = t.Write(w.out)
}
