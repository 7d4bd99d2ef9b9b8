package router

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

// exchangeRaw sends raw bytes to a server, and returns the first response's status code and all received data.
func exchangeRaw(t *testing.T, addr, request string) (status int, all string) {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	go func() { _, _ = io.WriteString(c, request) }()
	r := bufio.NewReader(c)
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return 0, ""
	}
	b, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b)
}

// TestSmuggling checks that ambiguous requests, which another server might parse differently, are rejected
// and never reach a task.
func TestSmuggling(t *testing.T) {
	reached := make(chan string, 100)
	e := newEdge(t, route.Route{}, task(t, func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil { // A read error means that the reverse proxy aborted the request.
			reached <- r.URL.Path
		}
	}))
	const head = "POST /bad HTTP/1.1\r\nHost: web.test\r\n"
	for name, request := range map[string]string{
		"two lengths":            head + "Content-Length: 4\r\nContent-Length: 5\r\n\r\nabcde",
		"sign in length":         head + "Content-Length: +4\r\n\r\nabcd",
		"unknown encoding":       head + "Transfer-Encoding: xchunked\r\n\r\n0\r\n\r\n",
		"encoding twice":         head + "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n\r\n0\r\n\r\n",
		"space before colon":     head + "Content-Length : 4\r\n\r\nabcd",
		"folded header":          head + " X: y\r\n\r\n",
		"bare line feed in size": head + "Transfer-Encoding: chunked\r\n\r\n4\nabcd\r\n0\r\n\r\n",
		"null in a header":       head + "X: a\x00b\r\n\r\n",
		"two hosts":              head + "Host: other.test\r\n\r\n",
		"no host":                "GET /bad HTTP/1.1\r\n\r\n",
	} {
		status, body := exchangeRaw(t, e.addr, request)
		if status < 400 || status >= 600 {
			t.Errorf("%s: %d %s", name, status, body)
		}
	}
	if len(reached) > 0 {
		t.Errorf("a task got %s", <-reached)
	}
	// If a request has both Content-Length and Transfer-Encoding, Transfer-Encoding takes precedence (RFC
	// 9112, 6.1). An upstream proxy may have treated the bytes after the request as part of its body, so they
	// must not be parsed as another request.
	status, _ := exchangeRaw(t, e.addr, head+"Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: web.test\r\n\r\n")
	if status != 200 || <-reached != "/bad" {
		t.Errorf("both lengths: %d", status)
	}
	eventually(t, "requests end", func() bool { return e.open.Load() == 0 })
	if len(reached) > 0 {
		t.Errorf("a task got %s", <-reached)
	}
}

// TestMalformedHTTP2 checks that HTTP/2 requests that cannot be expressed in HTTP/1.1 never reach a task.
func TestMalformedHTTP2(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("a task got %s %s", r.Method, r.RequestURI) }))
	for _, bad := range [][3]string{
		{"GET /admin HTTP/1.1", "/", "web.test"}, {"GET", "/admin HTTP/1.1", "web.test"}, {"GET", "/?a b", "web.test"}, {"GET", "/", "web.test evil"},
	} {
		r := httptest.NewRequest("GET", "http://web.test/", nil)
		r.ProtoMajor, r.Method, r.RequestURI, r.Host = 2, bad[0], bad[1], bad[2]
		w := httptest.NewRecorder()
		if e.ServeHTTP(w, r); w.Code != 400 {
			t.Errorf("%q: %d", bad, w.Code)
		}
	}
}

func TestLargeHeaders(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, says("ok")))
	for size, want := range map[int]int{50 << 10: 200, 66 << 10: 431} {
		status, _ := exchangeRaw(t, e.addr, "GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\nX: "+strings.Repeat("x", size)+"\r\n\r\n")
		if status != want {
			t.Errorf("%d bytes of headers: %d", size, status)
		}
	}
}

// TestSlowClients checks that a client that does not finish its request headers in time is disconnected,
// while a request body may take longer.
func TestSlowClients(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "all of it")
	}))
	f := newFrontend(e.handler, nil, newConnections(8))
	f.server.ReadHeaderTimeout = 200 * time.Millisecond
	addr := e.serve(t, f)
	slow, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	_, _ = io.WriteString(slow, "GET / HTTP/1.1\r\nHost: ")
	_ = slow.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.ReadAll(slow); err != nil {
		t.Errorf("the connection of a client without headers stays open: %v", err)
	}
	in, out := io.Pipe()
	go func() {
		for range 5 {
			time.Sleep(100 * time.Millisecond) // In total, the pauses exceed the timeout for request headers.
			_, _ = io.WriteString(out, "part")
		}
		_ = out.Close()
	}()
	resp, err := clientTo(t, addr, nil).Post("http://web.test/", "", in)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if b, _ := io.ReadAll(resp.Body); string(b) != "all of it" {
		t.Errorf("%d %s", resp.StatusCode, b)
	}
}

// TestTooManyConnections checks that idle connections are closed to make room for new clients when the
// connection limit is reached.
func TestTooManyConnections(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, says("ok")))
	conns := newConnections(8)
	f := newFrontend(e.handler, nil, conns)
	addr := e.serve(t, f)
	for range 30 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	for range 20 {
		client := clientTo(t, addr, nil)
		resp, err := client.Get("http://web.test/")
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
	}
	if conns.mu.Lock(); conns.open > 8 {
		t.Errorf("%d connections", conns.open)
	}
	conns.mu.Unlock()
	f.shutdown(t.Context())
	eventually(t, "all places are free again, but the next client's", func() bool {
		conns.mu.Lock()
		defer conns.mu.Unlock()
		return conns.open == 1
	})
}

// TestGoroutinesEnd checks that no goroutines leak after requests finish and tasks are removed.
func TestGoroutinesEnd(t *testing.T) {
	at := task(t, says("ok"))
	e := newEdge(t, route.Route{Health: &route.Health{Path: "/", Interval: time.Hour}}, at)
	e.want(t, 200, "ok", "GET", "/", "")
	before := runtime.NumGoroutine()
	for range 20 {
		e.set(t, at)
		e.want(t, 200, "ok", "POST", "/", strings.Repeat("x", smallBody*2))
		e.set(t)
	}
	e.client.CloseIdleConnections()
	eventually(t, "goroutines end", func() bool { return runtime.NumGoroutine() <= before })
}

func TestOnlyTheSizeLimitsTheNumberOfHeaders(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	server.Config = newServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil)
	server.Start()
	defer server.Close()
	headers := strings.Repeat("A: b\r\n", http.DefaultMaxHeaderValueCount+1)
	request := "GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n" + headers + "\r\n"
	if status, all := exchangeRaw(t, server.Listener.Addr().String(), request); status != http.StatusOK {
		t.Errorf("the response is %q", all)
	}
}
