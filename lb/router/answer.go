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

	"shoal/lb/route"
)

// buffers is a pool of buffers for copying HTTP bodies.
type buffers struct{ pool sync.Pool }

const bufferSize = 32 << 10

func (b *buffers) get() *[bufferSize]byte {
	if p, ok := b.pool.Get().(*[bufferSize]byte); ok {
		return p
	}
	return new([bufferSize]byte)
}

func (b *buffers) put(p *[bufferSize]byte) { b.pool.Put(p) }

// answer forwards a task's response to the client. buffered returns how many bytes of the body have already
// arrived, and is nil if that is unknown. If the task's response is cut off, the response to the client is
// aborted too.
func (s *handler) answer(x *exchange, resp *http.Response, buffered func() int) {
	defer resp.Body.Close()
	h := x.Header()
	if c, ok := resp.Header["Connection"]; ok {
		for _, v := range c {
			for name := range strings.SplitSeq(v, ",") {
				resp.Header.Del(strings.TrimSpace(name))
			}
		}
	}
	for k, v := range resp.Header {
		switch k {
		case "Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Te", "Trailer", "Transfer-Encoding", "Upgrade":
		default:
			h[k] = v
		}
	}
	if _, typed := h["Content-Type"]; !typed && !x.detectType {
		// Otherwise net/http would guess a content type, and a browser might execute a file that it should
		// only download.
		h["Content-Type"] = nil
	}
	announced := len(resp.Trailer)
	for k := range resp.Trailer {
		h.Add("Trailer", k)
	}
	x.WriteHeader(resp.StatusCode)
	if resp.ContentLength != 0 && x.r.Method != http.MethodHead {
		s.copyBody(x, resp, buffered)
		x.gzip.close() // The compressed body must end before the trailers.
	}
	if len(resp.Trailer) == 0 {
		return
	}
	x.Flush() // Without a flush, net/http would set Content-Length for a short body and drop the trailers.
	for k, v := range resp.Trailer {
		if announced != len(resp.Trailer) { // Some trailers were not announced in the header.
			k = http.TrailerPrefix + k
		}
		h[k] = v
	}
}

func (s *handler) copyBody(x *exchange, resp *http.Response, buffered func() int) {
	buf := s.buffers.get()
	defer s.buffers.put(buf)
	// A response without a length may be a stream that pauses at any time, so send the client whatever has arrived.
	stream := resp.ContentLength < 0
	if stream && (buffered == nil || buffered() == 0) && !x.detectType {
		x.Flush() // The task may wait for the client to react to the headers.
	}
	for {
		n, err := resp.Body.Read(buf[:])
		if n > 0 {
			if _, err := x.Write(buf[:n]); err != nil {
				panic(http.ErrAbortHandler) // The client disconnected.
			}
			if stream && err == nil && (buffered == nil || buffered() == 0) {
				x.Flush()
			}
		}
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			panic(http.ErrAbortHandler) // Abort the response so that the client notices that it is incomplete.
		}
	}
}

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
		_, _ = io.Copy(task, rw.Reader)
		s.closeWrite(x, task)
	})
	n, _ := io.Copy(conn, task)
	x.bytes = n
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

// setStickyCookie sets the sticky session cookie that ties a client to a task.
func setStickyCookie(h http.Header, c *route.Cookie, value string) {
	same := map[string]http.SameSite{"none": http.SameSiteNoneMode, "lax": http.SameSiteLaxMode, "strict": http.SameSiteStrictMode}
	cookie := http.Cookie{
		Name: c.Name, Value: value, Path: "/", Secure: c.Secure, HttpOnly: c.HTTPOnly,
		SameSite: same[strings.ToLower(c.SameSite)], MaxAge: int(c.MaxAge.Seconds()),
	}
	h.Add("Set-Cookie", cookie.String())
}
