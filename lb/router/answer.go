package router

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/lb/route"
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
				if name = strings.TrimSpace(name); name != "keep-alive" { // That header is left out below.
					resp.Header.Del(name)
				}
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
		x.compression.close() // The compressed body must end before the trailers.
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

// setStickyCookie sets the sticky session cookie that ties a client to a task.
func setStickyCookie(h http.Header, c *route.Cookie, value string) {
	same := map[string]http.SameSite{"none": http.SameSiteNoneMode, "lax": http.SameSiteLaxMode, "strict": http.SameSiteStrictMode}
	cookie := http.Cookie{
		Name: c.Name, Value: value, Path: "/", Secure: c.Secure, HttpOnly: c.HTTPOnly,
		SameSite: same[strings.ToLower(c.SameSite)], MaxAge: int(c.MaxAge.Seconds()),
	}
	h.Add("Set-Cookie", cookie.String())
}
