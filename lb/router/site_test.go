package router

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
)

const browser = "Accept: text/html,*/*"

// newSite returns a proxy whose route comes from labels, each of the form NAME=VALUE without the prefix "shoal.http.".
func newSite(t *testing.T, app http.HandlerFunc, labels ...string) *edge {
	e := newEdgeWith(t, func(h *handler) { h.tables.compile = compileRoutes() }, route.Route{})
	s := serviceOf(t, task(t, app))
	s.Labels = map[string]string{"shoal.http": "web.test", "shoal.http.tls": "off"}
	for _, label := range labels {
		name, value, _ := strings.Cut(label, "=")
		s.Labels["shoal.http."+name] = value
	}
	e.change(s)
	return e
}

func TestNativeCompression(t *testing.T) {
	proceed := make(chan struct{})
	e := newSite(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		_, _ = io.WriteString(w, "first\n")
		w.(http.Flusher).Flush()
		<-proceed
		_, _ = io.WriteString(w, "last\n")
	}, "compress=true")
	for accepted, want := range map[string]string{"gzip, br, zstd": "zstd", "gzip, zstd;q=0": "gzip", "*": "gzip", "br": ""} {
		request, _ := http.NewRequest(http.MethodGet, "http://web.test/", nil)
		request.Header.Set("Accept-Encoding", accepted)
		resp, err := e.client.Do(request)
		if err != nil || resp.Header.Get("Content-Encoding") != want {
			t.Fatalf("for %q: %v, %v", accepted, resp, err)
		}
		body := io.Reader(resp.Body)
		switch want {
		case "zstd":
			body, err = zstd.NewReader(body, zstd.WithDecoderConcurrency(1))
		case "gzip":
			body, err = gzip.NewReader(body)
		}
		if err != nil {
			t.Fatal(err)
		}
		start := make([]byte, len("first\n"))
		_, startErr := io.ReadFull(body, start) // The task continues only when the client has the first line.
		proceed <- struct{}{}
		rest, err := io.ReadAll(body)
		if string(start)+string(rest) != "first\nlast\n" || startErr != nil || err != nil {
			t.Errorf("for %q: %q, %q, %v, %v", accepted, start, rest, startErr, err)
		}
		_ = resp.Body.Close()
	}
}

func TestNativeHeadersAndRateLimit(t *testing.T) {
	e := newSite(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Server", "app 1.0")
		w.Header().Set("X-Frame-Options", "ALLOW")
	}, "header.x-frame-options=DENY", "header.Server=", "rate-limit=2/1h")
	for _, status := range []int{200, 200, 429} {
		h := e.want(t, status, "", "GET", "/", "").Header
		if fmt.Sprint(h["X-Frame-Options"], h["Server"]) != "[DENY] []" {
			t.Errorf("status %d has the headers %v", status, h)
		}
	}
}

func TestRedirectFrom(t *testing.T) {
	e := newSite(t, says("ok"), "redirect-from=www.web.test")
	got := answers(t, e.addr, "GET //a/b?c=d HTTP/1.1\r\nHost: WWW.web.test:80\r\nConnection: close\r\n\r\n")
	if !strings.HasPrefix(got, "301 ") || !strings.Contains(got, "Location:[http://web.test/a/b?c=d]") {
		t.Errorf("got %s", got)
	}
	e.want(t, 200, "ok", "GET", "/", "")
}

func TestMaintenance(t *testing.T) {
	e := newEdge(t, route.Route{})
	s := serviceOf(t, task(t, says("ok")))
	s.Maintenance = &api.HTTPMaintenance{Message: "Back <b>soon</b>", RetryAfter: 120}
	e.change(s)
	if h := e.want(t, 503, "503: Back <b>soon</b>\n", "POST", "/", "x").Header; h.Get("Retry-After") != "120" {
		t.Errorf("the headers are %v", h)
	}
	e.want(t, 503, "<p>Back &lt;b&gt;soon&lt;/b&gt;</p>", "GET", "/", "", browser)
	s.Pages = &api.HTTPPages{Maintenance: []byte("<h1>Shop: {{message}}</h1>")}
	e.change(s)
	e.want(t, 503, "<h1>Shop: Back &lt;b&gt;soon&lt;/b&gt;</h1>", "GET", "/", "", browser)
	e.awaitProblem(t, "maintenance mode")
	if traffic := e.tables.now.Load().traffic(api.RouteQuestion{}, time.Now()); len(traffic) > 0 {
		t.Errorf("maintenance counts as errors of the route: %+v", traffic)
	}

	s.Maintenance = &api.HTTPMaintenance{Allow: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
	e.change(s)
	e.want(t, 503, "", "GET", "/", "", "X-Forwarded-For: 192.0.2.7")
	s.Maintenance = &api.HTTPMaintenance{Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	e.change(s)
	e.want(t, 200, "ok", "GET", "/", "")
}

func TestErrorPages(t *testing.T) {
	e := newEdge(t, route.Route{})
	if _, page := e.do(t, "GET", "/", "", browser); !strings.Contains(page, "<h1>Temporarily unavailable</h1>") ||
		strings.Contains(page, "web") || strings.Contains(page, "shoal") {
		t.Errorf("the default page is %s", page)
	}
	s := serviceOf(t)
	s.Pages = &api.HTTPPages{Error: []byte("<h1>Sorry</h1>")}
	e.change(s)
	e.want(t, 503, "<h1>Sorry</h1>", "GET", "/", "", browser)
	e.wantProblem(t, 503, "no running task", "GET", "/", "")

	s.Backends = serviceOf(t, task(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "the app's own", http.StatusServiceUnavailable)
	})).Backends
	e.change(s)
	e.want(t, 503, "the app's own", "GET", "/", "", browser)
}

// TestAnswerBeforeTheUpload uses a task that closes the connection right after its answer, and a client that sends the whole
// body before it reads.
func TestAnswerBeforeTheUpload(t *testing.T) {
	l := listen(t)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = http.ReadRequest(bufio.NewReader(c))
			_, _ = io.WriteString(c, "HTTP/1.1 413 Too Large\r\nConnection: close\r\nContent-Length: 7\r\n\r\ntoo big")
			_ = c.Close()
		}
	}()
	e := newEdge(t, route.Route{}, l.Addr().String())
	upload := make([]byte, 16<<20)
	for range 10 {
		c, err := net.Dial("tcp", e.addr)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: web.test\r\nContent-Length: %d\r\n\r\n", len(upload))
		if _, err := c.Write(upload); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != 413 || string(body) != "too big" {
			t.Errorf("got %s, %q", resp.Status, body)
		}
		_ = c.Close()
	}
}
