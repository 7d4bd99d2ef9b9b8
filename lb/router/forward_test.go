package router

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/textproto"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// TestForwardedHeaders checks that tasks receive the real origin of a request in the forwarding headers, and
// no values that the client forged.
func TestForwardedHeaders(t *testing.T) {
	e := newEdge(t, route.Route{PassHost: true}, task(t, echoHeaders))
	// Each body size uses a different code path for sending the request.
	for _, body := range []string{"", "small", strings.Repeat("x", smallBody+1)} {
		_, got := e.do(t, "POST", "/a%2Fb?q=1;2", body,
			"X-Forwarded-For: 6.6.6.6", "X-Forwarded-Proto: https", "X-Forwarded-Host: evil", "X-Forwarded-Server: evil", "X_Forwarded_For: evil", "X-Real-Ip: 6.6.6.6",
			"Forwarded: for=6.6.6.6", "Connection: X-Secret", "X-Secret: evil", "Proxy-Authorization: evil", "Keep-Alive: evil", "Te: evil", "X-Mine: kept")
		for _, want := range []string{
			"POST /a%2Fb?q=1;2 web.test\n", "X-Forwarded-For: 127.0.0.1\r\n", "X-Real-Ip: 127.0.0.1\r\n", "X-Forwarded-Proto: http\r\n",
			"X-Forwarded-Host: web.test\r\n", "Forwarded: for=127.0.0.1;host=\"web.test\";proto=http\r\n", "X-Mine: kept\r\n",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("%d bytes: no %q in\n%s", len(body), want, got)
			}
		}
		if strings.Contains(got, "evil") || strings.Contains(got, "6.6.6.6") {
			t.Errorf("a header of the client got through:\n%s", got)
		}
	}
}

// TestPaths checks that the task receives the same normalized path that the route was matched against.
func TestPaths(t *testing.T) {
	e := newEdge(t, route.Route{PassHost: true}, task(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.RequestURI) }))
	for path, want := range map[string]string{
		"/public/../admin": "/admin", "/a/%2e%2e/admin/": "/admin/", "//x//y": "/x//y", "/a/.": "/a/", "/": "/", "/.well-known/x": "/.well-known/x", "/a/b/..?q": "/a/?q",
	} {
		c, err := net.Dial("tcp", e.addr) // Use a raw connection, because http.Client would normalize some of the paths itself.
		if err != nil {
			t.Fatal(err)
		}
		_, _ = fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n", path)
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(resp.Body); string(got) != want {
			t.Errorf("%s: the task got %s, want %s", path, got, want)
		}
		_ = c.Close()
	}
}

// TestLargeBodies checks that large bodies are streamed in both directions at the same time, without being buffered.
func TestLargeBodies(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex()
		_, _ = io.Copy(w, r.Body)
	}))
	const size = 64 << 20
	sent, got := sha256.New(), sha256.New()
	source := io.TeeReader(io.LimitReader(rand.NewChaCha8([32]byte{1}), size), sent)
	resp, err := e.client.Post("http://web.test/", "", source)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	n, err := io.Copy(got, resp.Body)
	if n != size || err != nil || !bytes.Equal(sent.Sum(nil), got.Sum(nil)) {
		t.Errorf("%d bytes came back: %v", n, err)
	}
}

// TestEarlyAnswer checks that a task may respond, and even close the connection, before it has read the request body.
func TestEarlyAnswer(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/close" {
			w.Header().Set("Connection", "close")
		}
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, "enough")
	}))
	for range 30 {
		for _, path := range []string{"/", "/close"} {
			for _, size := range []int{100, smallBody * 2, 200 << 10} {
				e.want(t, 403, "enough", "POST", path, strings.Repeat("x", size))
			}
		}
	}
}

// TestContinue checks that with "Expect: 100-continue" the task decides whether the client sends the request body.
func TestContinue(t *testing.T) {
	var got atomic.Int64
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/no" {
			http.Error(w, "no", http.StatusForbidden)
			return
		}
		n, _ := io.Copy(io.Discard, r.Body)
		got.Add(n)
	}))
	e.client.Transport.(*http.Transport).ExpectContinueTimeout = time.Minute
	for path, want := range map[string]int{"/no": 403, "/yes": 200} {
		resp := e.want(t, want, "", "PUT", path, strings.Repeat("x", 1000), "Expect: 100-continue")
		if resp.StatusCode == 200 && got.Load() != 1000 {
			t.Errorf("the task got %d bytes", got.Load())
		}
	}
}

// TestEvents checks that the client receives each server-sent event immediately, while the task's response is
// still in progress.
func TestEvents(t *testing.T) {
	next := make(chan string)
	defer close(next)
	e := newEdge(t, route.Route{Middleware: []route.Middleware{{Compress: &route.Compress{}}}}, task(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		for range 3 {
			_, _ = io.WriteString(w, <-next)
			w.(http.Flusher).Flush()
		}
	}))
	for _, method := range []string{"GET", "POST"} {
		req, _ := http.NewRequest(method, "http://web.test/", strings.NewReader(strings.Repeat("x", map[string]int{"POST": smallBody * 2}[method])))
		req.Header.Set("Accept-Encoding", "gzip")
		go func() { next <- "data: 0\n" }()
		resp, err := e.client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		r := bufio.NewReader(resp.Body)
		for i := range 3 {
			if line, err := r.ReadString('\n'); line != fmt.Sprintf("data: %d\n", i) {
				t.Fatalf("%q: %v", line, err)
			}
			if i < 2 {
				next <- fmt.Sprintf("data: %d\n", i+1)
			}
		}
		_ = resp.Body.Close()
	}
}

// TestTrailers checks HTTP trailers as gRPC uses them, with HTTP/2 on both sides and streaming in both
// directions at the same time.
func TestTrailers(t *testing.T) {
	e := newEdge(t, route.Route{Scheme: route.H2C}, task(t, func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor != 2 || r.Header.Get("Te") != "trailers" {
			http.Error(w, "no gRPC: "+r.Proto, http.StatusBadRequest)
			return
		}
		w.Header().Set("Trailer", "Grpc-Status")
		w.WriteHeader(http.StatusOK)
		w.(http.Flusher).Flush()
		_, _ = io.Copy(flushed{w}, r.Body)
		w.Header().Set("Grpc-Status", "7")
		w.Header().Set(http.TrailerPrefix+"Late", "too")
	}))
	tr := e.client.Transport.(*http.Transport)
	tr.Protocols = new(http.Protocols)
	tr.Protocols.SetUnencryptedHTTP2(true)
	in, out := io.Pipe()
	req, _ := http.NewRequest("POST", "http://web.test/", in)
	req.Header.Set("Te", "trailers")
	resp, err := e.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	for _, word := range []string{"one", "two"} {
		go func() { _, _ = io.WriteString(out, word) }()
		got := make([]byte, len(word))
		if _, err := io.ReadFull(resp.Body, got); string(got) != word {
			t.Fatalf("%q: %v", got, err)
		}
	}
	_ = out.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	if resp.Trailer.Get("Grpc-Status") != "7" || resp.Trailer.Get("Late") != "too" {
		t.Errorf("trailers: %v", resp.Trailer)
	}
}

type flushed struct{ http.ResponseWriter }

func (f flushed) Write(p []byte) (int, error) {
	n, err := f.ResponseWriter.Write(p)
	f.ResponseWriter.(http.Flusher).Flush()
	return n, err
}

// TestUpgrade checks that WebSocket data flows in both directions until one side closes the connection.
func TestUpgrade(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, r *http.Request) {
		c, rw, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer c.Close()
		_, _ = fmt.Fprintf(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\nhello ", r.Header.Get("Upgrade"))
		_, _ = io.Copy(c, rw)
	}))
	c, err := net.Dial("tcp", e.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	_, _ = io.WriteString(c, "GET /ws HTTP/1.1\r\nHost: web.test\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\n\r\n")
	r := bufio.NewReader(c)
	resp, err := http.ReadResponse(r, nil)
	if err != nil || resp.StatusCode != 101 || resp.Header.Get("Upgrade") != "websocket" {
		t.Fatalf("%+v, %v", resp, err)
	}
	_, _ = io.WriteString(c, "world")
	_ = c.(*net.TCPConn).CloseWrite()
	if got, err := io.ReadAll(r); string(got) != "hello world" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	eventually(t, "the router forgets the connection", func() bool { return e.open.Load() == 0 })
}

// TestEarlyHints checks that informational (1xx) responses are forwarded to the client, for both small and
// large requests.
func TestEarlyHints(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Link", "</x.css>")
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Del("Link")
		_, _ = io.WriteString(w, "page")
	}))
	for _, size := range []int{0, smallBody * 2} {
		var hint string
		req, _ := http.NewRequest("POST", "http://web.test/", bytes.NewReader(make([]byte, size)))
		resp, err := e.client.Do(req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
			Got1xxResponse: func(_ int, h textproto.MIMEHeader) error { hint = h.Get("Link"); return nil },
		})))
		if err != nil {
			t.Fatal(err)
		}
		if _ = resp.Body.Close(); hint != "</x.css>" || resp.Header.Get("Link") != "" {
			t.Errorf("%d bytes: hint %q, then %v", size, hint, resp.Header)
		}
	}
}

// TestKeptConnectionClosed covers a task that closes a keep-alive connection at any moment. A request that
// the task did not receive is retried, whatever its method. A request that the task did receive is never
// retried.
func TestKeptConnectionClosed(t *testing.T) {
	var served atomic.Int64
	closed := make(chan bool, 1)
	l := listen(t)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { // Serve one request, then close the connection without announcing it.
				defer func() { closed <- c.Close() == nil }()
				if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
					_, _ = io.Copy(io.Discard, r.Body)
					served.Add(1)
					if r.URL.Path == "/crash" {
						return
					}
					_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
				}
			}()
		}
	}()
	e := newEdge(t, route.Route{}, l.Addr().String())
	for i := range 200 {
		e.want(t, 200, "ok", []string{"GET", "POST", "POST"}[i%3], "/", strings.Repeat("x", []int{0, 100, smallBody * 2}[i%3]))
		<-closed // Wait for the close, because otherwise the task might already have received the next request.
	}
	if served.Load() != 200 {
		t.Errorf("200 requests were served %d times", served.Load())
	}
	e.wantProblem(t, 502, "service web", "POST", "/crash", "x")
	if served.Load() != 201 {
		t.Error("a request that the task got was sent again")
	}
}

// TestRetryElsewhere checks that no request fails when one task refuses connections, whatever the size of the
// request body.
func TestRetryElsewhere(t *testing.T) {
	if testing.Short() {
		t.Skip("takes five seconds")
	}
	dead := listen(t)
	_ = dead.Close()
	e := newEdge(t, route.Route{}, dead.Addr().String(), task(t, func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		_, _ = fmt.Fprint(w, n)
	}))
	for i := range 40 {
		size := []int{0, 5, smallBody * 2}[i%3]
		e.want(t, 200, fmt.Sprint(size), "POST", "/", strings.Repeat("x", size))
	}
	count := e.tables.now.Load().stats()[0]
	if count.Requests[2] != 40 || count.Retries == 0 || count.Retries > 10 {
		t.Errorf("%+v: the circuit should leave the dead task out", count)
	}
	e.set(t, dead.Addr().String())
	e.wantProblem(t, 502, "service web accepts connections", "GET", "/", "")
	e.set(t)
	e.wantProblem(t, 503, "service web has no running task", "GET", "/", "")
}

// TestNoRoute checks that the error response for a request without a matching route reveals no names.
func TestNoRoute(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, says("x")))
	req, _ := http.NewRequest("GET", "http://other.test/", nil)
	resp, err := e.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if b, _ := io.ReadAll(resp.Body); resp.StatusCode != 404 || strings.Contains(string(b), "web") {
		t.Errorf("%d %s", resp.StatusCode, b)
	}
	e.want(t, 200, "proof", "GET", "/.well-known/acme-challenge/known", "")
	e.want(t, 200, "x", "GET", "/.well-known/acme-challenge/unknown", "")
}

// TestAsleep checks that requests to a service that is scaled to zero trigger the start of its first task and
// wait for that task.
func TestAsleep(t *testing.T) {
	e := newEdge(t, route.Route{})
	s := serviceOf(t)
	s.Sleeper = &lb.Sleeper{Service: "id-web", Wake: api.Wake{Except: []netip.Prefix{netip.MustParsePrefix("127.0.0.2/32")}}}
	retire(e.tables.update(update{Set: []lb.HTTPService{s}}))
	go func() {
		if got := <-e.asked; got != "id-web" {
			t.Errorf("asked for %q", got)
		}
		e.set(t, task(t, says("awake")))
	}()
	e.want(t, 200, "awake", "GET", "/", "")
}

// TestBrokenAnswer checks that a client can always tell a truncated response from a complete response.
func TestBrokenAnswer(t *testing.T) {
	e := newEdge(t, route.Route{}, task(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "half")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	}))
	resp, err := e.client.Get("http://web.test/")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if b, err := io.ReadAll(resp.Body); err == nil {
		t.Errorf("%q without an error", b)
	}
}

// TestClientLeaves checks that the request to the task is canceled when the client cancels its request.
func TestClientLeaves(t *testing.T) {
	here, gone := make(chan bool, 2), make(chan bool, 2)
	e := newEdge(t, route.Route{}, task(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		here <- true
		<-r.Context().Done()
		gone <- true
	}))
	for _, size := range []int{0, smallBody * 2} {
		ctx, leave := context.WithCancel(t.Context())
		req, _ := http.NewRequestWithContext(ctx, "POST", "http://web.test/", bytes.NewReader(make([]byte, size)))
		go func() { <-here; leave() }()
		if _, err := e.client.Do(req); !errors.Is(err, context.Canceled) { //nolint:bodyclose // there is none
			t.Fatal(err)
		}
		select {
		case <-gone:
		case <-time.After(10 * time.Second):
			t.Fatalf("%d bytes: the task's request goes on", size)
		}
	}
	eventually(t, "the router forgets the requests", func() bool { return e.open.Load() == 0 })
}
