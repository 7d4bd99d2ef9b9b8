package router

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

// TestResponsesAsHTTPServer compares responses with those of http.Server.
func TestResponsesAsHTTPServer(t *testing.T) {
	long := strings.Repeat("0123456789", 1000)
	handlers := map[string]http.HandlerFunc{
		"nothing": func(http.ResponseWriter, *http.Request) {},
		"short":   func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>short") },
		"long":    func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, long) },
		"length": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", fmt.Sprint(len(long)))
			w.Header()["X-Many"] = []string{"a", "b\nc"}
			_, _ = io.WriteString(w, long[:10])
			_, _ = io.WriteString(w, long[10:])
		},
		"too long": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "3")
			if _, err := io.WriteString(w, "abcd"); err == nil {
				t.Error("more than the length was written")
			}
			_, _ = io.WriteString(w, "abc")
		},
		"too short": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "3")
			_, _ = io.WriteString(w, "a")
		},
		"error":        func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusTeapot) },
		"odd status":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(799) },
		"not modified": func(w http.ResponseWriter, _ *http.Request) { same(w, http.StatusNotModified) },
		"no content":   func(w http.ResponseWriter, _ *http.Request) { same(w, http.StatusNoContent) },
		"flushed": func(w http.ResponseWriter, _ *http.Request) {
			w.(http.Flusher).Flush()
			_, _ = io.WriteString(w, "one")
			w.(http.Flusher).Flush()
			_, _ = io.WriteString(w, "two")
		},
		"begun, then flushed": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "one")
			w.(http.Flusher).Flush()
			_, _ = io.WriteString(w, "two")
		},
		"compressed": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = io.WriteString(w, "xyz")
		},
		"trailers": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Trailer", "A, b")
			_, _ = io.WriteString(w, "x")
			w.(http.Flusher).Flush()
			w.Header().Set("A", "1")
			w.Header().Set("B", "2")
			w.Header().Set(http.TrailerPrefix+"C", "3")
			w.Header().Set("D", "no trailer")
		},
		"early": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Link", "</a>")
			w.WriteHeader(http.StatusEarlyHints)
			w.Header().Del("Link")
			_, _ = io.WriteString(w, "x")
		},
		"closing": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Connection", "close")
			_, _ = io.WriteString(w, "x")
		},
		"aborted": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "9")
			_, _ = io.WriteString(w, "x")
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		},
	}
	for name, h := range handlers {
		conns := newConnections(100)
		f := newFrontend(h, nil, conns)
		_ = f.passed.Close() // None of these requests needs the fallback http.Server.
		addr := (&edge{}).serve(t, f)
		server := newServer(h, conns.state)
		l := listen(t)
		go func() { _ = server.Serve(l) }()
		for _, request := range []string{
			"GET /a?b=c HTTP/1.1\r\nHost: web.test\r\n\r\n",
			"GET / HTTP/1.1\r\nHost: web.test\r\nConnection: Close\r\n\r\n",
			"GET / HTTP/1.1\r\nHost: web.test\r\nConnection: keep-alive\r\n\r\n",
			"POST / HTTP/1.1\r\nHost: web.test\r\nContent-Length: 3\r\n\r\nabc",
		} {
			// The second request is ignored if the connection is closed after the first request.
			request += "GET /last HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n"
			want := answers(t, l.Addr().String(), request)
			if got := answers(t, addr, request); got != want || want == "" {
				t.Errorf("%s, %q:\n%s\nwant\n%s", name, request, got, want)
			}
		}
		_ = server.Close()
	}
}

// same writes a body and its headers for a status code that does not allow a body.
func same(w http.ResponseWriter, status int) {
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Content-Length", "3")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, "abc")
}

// answers sends raw request bytes in several pieces and returns all responses.
func answers(t *testing.T, addr string, pieces ...string) string {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	go func() {
		for _, piece := range pieces {
			_, _ = io.WriteString(c, piece) // The write may fail if the server has rejected an earlier piece.
			time.Sleep(time.Millisecond)
		}
	}()
	var all strings.Builder
	for in := bufio.NewReader(c); ; {
		r, err := http.ReadResponse(in, nil)
		if err != nil {
			return all.String()
		}
		body, err := io.ReadAll(r.Body)
		// http.Server closes the connection after rejecting a request. TCP turns that into a connection reset
		// if a later piece of the request has just arrived.
		endsWithConnection := r.StatusCode >= 400 && r.ContentLength < 0 && len(r.TransferEncoding) == 0
		if len(pieces) > 1 && endsWithConnection && errors.Is(err, syscall.ECONNRESET) {
			err = nil
		}
		if r.Header.Get("Date") != "" {
			r.Header.Set("Date", "set")
		}
		fmt.Fprintln(&all, r.Status, r.Header, r.ContentLength, r.TransferEncoding, r.Close, len(body), string(body[:min(len(body), 20)]), err, r.Trailer)
	}
}

// TestRequestsAsHTTPServer checks that requests are parsed the same way as by http.Server, even if clients
// send them in pieces.
func TestRequestsAsHTTPServer(t *testing.T) {
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/unread" {
			body, err := io.ReadAll(r.Body)
			fmt.Fprintln(w, string(body), err)
		}
		fmt.Fprintln(w, r.Method, r.RequestURI, r.Host, r.Proto, r.ContentLength, r.Header)
	})
	conns := newConnections(100)
	addr := (&edge{}).serve(t, newFrontend(h, nil, conns))
	server := newServer(h, conns.state)
	l := listen(t)
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	const host = " HTTP/1.1\r\nHost: web.test\r\n"
	for _, request := range []string{
		"GET /" + host + "\r\n",
		"GET /" + host + "Cookie: " + strings.Repeat("c", 5000) + "\r\n\r\n",
		// http.Server accepts bare LF line endings, so the request must end at the same place here.
		"GET / HTTP/1.1\nHost: web.test\n\n",
		"GET / HTTP/1.1\nHost: web.test\n\nGET /two" + host + "\r\n",
		"\r\nGET /" + host + "\r\n",
		"HEAD /" + host + "\r\n",
		"GET / HTTP/1.0\r\n\r\n",
		"GET / HTTP/1.1\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a b\r\n\r\n",
		"GET http://other.test/ HTTP/1.1\r\nHost: web.test\r\n\r\n",
		"OPTIONS *" + host + "\r\n",
		"PRI * HTTP/2.0\r\n\r\n",
		"GET /" + host + "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n\r\n",
		"GET /" + host + "Connection: x\r\n\r\n",
		"GET /" + host + "Bad\x01Name: x\r\n\r\n",
		"GET /" + host + "Name: b\x01d\r\n\r\n",
		"GET /" + host + "Content-Length: 3\r\n\r\nabc",
		"POST /" + host + "Content-Length: 3\r\n\r\nabc",
		"POST /unread" + host + "Content-Length: 3\r\n\r\nabc",
		"POST /unread" + host + "Content-Length: 5000\r\n\r\n" + strings.Repeat("x", 5000),
		"POST /" + host + "Content-Length: 3\r\n\r\nabc\r\n",
		"PUT /" + host + "Content-Length: 3\r\n\r\nabc\r\n",
		"POST /" + host + "Content-Length: 3\r\nContent-Length: 3\r\n\r\nabc",
		"POST /" + host + "Content-Length: 3\r\nContent-Length: 4\r\n\r\nabcd",
		"POST /" + host + "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
		"POST /" + host + "Expect: 100-continue\r\nContent-Length: 3\r\n\r\nabc",
		"POST /" + host + "Expect: more\r\nContent-Length: 3\r\n\r\nabc",
	} {
		// The requests before and after the tested request show whether its end is detected correctly.
		all := "GET /before" + host + "\r\n" + request + "GET /after" + host + "Connection: close\r\n\r\n"
		want := answers(t, l.Addr().String(), all)
		for _, parts := range [][]string{{all}, {all[:20], all[20:]}, {all[:len(all)-3], all[len(all)-3:]}, {all[:60], all[60:70], all[70:]}} {
			if got := answers(t, addr, parts...); got != want || want == "" {
				t.Errorf("%q:\n%s\nwant\n%s", request, got, want)
			}
		}
	}
}

// TestShutdown checks that a shutdown closes idle connections immediately, and other connections after their
// current request.
func TestShutdown(t *testing.T) {
	begun, finish := make(chan struct{}), make(chan struct{})
	f := newFrontend(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(begun)
			<-finish
		}
	}), nil, newConnections(100))
	addr := (&edge{}).serve(t, f)
	ask := func(path string) (net.Conn, *bufio.Reader) {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		_ = c.SetDeadline(time.Now().Add(20 * time.Second))
		_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: web.test\r\n\r\n")
		return c, bufio.NewReader(c)
	}
	_, idle := ask("/")
	if _, err := http.ReadResponse(idle, nil); err != nil {
		t.Fatal(err)
	}
	_, busy := ask("/slow")
	<-begun
	ended := make(chan struct{})
	go func() { f.shutdown(t.Context()); close(ended) }()
	if _, err := idle.ReadByte(); err != io.EOF {
		t.Errorf("a connection without a request: %v", err)
	}
	close(finish)
	resp, err := http.ReadResponse(busy, nil)
	if err != nil || !resp.Close {
		t.Errorf("the response to a request in progress: %v, %v", resp, err)
	}
	<-ended
}

// TestHugeLength checks that a Content-Length large enough to cause an integer overflow does not affect other
// clients.
func TestHugeLength(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, says("ok")))
	c, err := net.Dial("tcp", e.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = io.WriteString(c, "POST / HTTP/1.1\r\nHost: web.test\r\nContent-Length: 9223372036854775807\r\n\r\nabc")
	_ = c.(*net.TCPConn).CloseWrite()
	_, _ = io.ReadAll(c)
	e.want(t, 200, "ok", "GET", "/", "")
}

// TestDisconnectIsNoticedAfterTheReadDeadline lets a request run for longer than the timeout with which it was read.
func TestDisconnectIsNoticedAfterTheReadDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		canceled := make(chan struct{})
		f := newFrontend(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			close(canceled)
		}), nil, newConnections(1))
		client, server := net.Pipe()
		go f.serve(server, nil)
		if _, err := io.WriteString(client, "GET / HTTP/1.1\r\nHost: web.test\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-canceled:
			t.Fatal("the request was canceled while its client was connected")
		case <-time.After(2 * clientIdleTime):
		}
		_ = client.Close()
		select {
		case <-canceled:
		case <-time.After(time.Second):
			t.Error("the request was not canceled")
		}
	})
}
