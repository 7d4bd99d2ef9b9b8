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

// smallReply is the size up to which a response without a length gets one, if it ends before.
const smallReply = 2 << 10

// reply writes a response of HTTP/1.1 as http.Server does, to any request but HEAD.
type reply struct {
	to     io.Writer // what out writes to
	out    *bufio.Writer
	header http.Header
	status int
	close  bool // the connection ends after it

	known  bool     // the length was announced, and
	left   int64    // this is what the body lacks
	small  []byte   // or else, this is the body until the headers are written
	begun  bool     // they are
	chunks bool     // the body has no length
	trails []string // names of trailers
}

// begin makes it ready for a request.
func (w *reply) begin(to io.Writer, last bool) {
	w.out.Reset(to)
	clear(w.header)
	*w = reply{to: to, out: w.out, header: w.header, small: w.small[:0], close: last}
}

// SetWriteDeadline is for http.ResponseController. The deadline also applies to later requests, until it is removed.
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
		_ = w.header.WriteSubset(w.out, noBody) // an error of out stays, and end returns it
		_, _ = w.out.WriteString("\r\n")
		_ = w.out.Flush()
	default:
		w.status = status
		w.left, w.known = w.length()
	}
}

func (w *reply) line(status int) {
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

// noBody and notModified are headers that some responses cannot have.
var (
	noBody      = map[string]bool{"Content-Length": true, "Transfer-Encoding": true}
	notModified = map[string]bool{"Content-Length": true, "Transfer-Encoding": true, "Content-Type": true}
)

func (w *reply) bodiless() bool {
	return w.status == http.StatusNoContent || w.status == http.StatusNotModified
}

// head writes the headers. first is the beginning of the body, or all of it.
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
		size    = int64(-1) // that is not announced yet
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
	_ = h.WriteSubset(w.out, without)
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

// length returns the announced one.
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
		w.left = -1 // the client must not take the next response for the rest of this one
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

// start writes the headers, and what waited for them. next is what follows.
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

// end completes the response. It returns false if the connection has to end. last says that it
// should.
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

// trailers writes those that were announced, and those with http.TrailerPrefix.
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
