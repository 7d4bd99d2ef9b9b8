package router

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// fixed is a static routing table, keyed by host name, for tests of what happens after a route has been matched.
type fixed map[string]*route.Route

func (f fixed) Find(r *http.Request, secure bool) *route.Route {
	if to := f[hostOf(r.Host)]; to != nil && (secure && to.Secure || !secure && to.Plain) {
		return to
	}
	return nil
}
func (f fixed) Redirects(r *http.Request) bool { return f.Find(r, true) != nil }
func (f fixed) Hosts() map[string]route.Certificate {
	out := map[string]route.Certificate{}
	for h := range f {
		out[h] = route.Certificate{}
	}
	return out
}

func (f fixed) Routes() (out []*route.Route) {
	for _, r := range f {
		out = append(out, r)
	}
	return out
}

// edge is a reverse proxy that runs in the test process. It has one service, "web", at the domain web.test.
type edge struct {
	*handler
	addr   string
	client *http.Client
	asked  chan string
	unread []Entry // The entries that were taken from the access log's queue.
}

func newEdge(t testing.TB, r route.Route, tasks ...string) *edge {
	t.Helper()
	return newEdgeWith(t, func(*handler) {}, r, tasks...)
}

// newEdgeWith calls configure before the proxy starts. A test must not assign to the handler's fields later. Sending a request
// does not order such a write before the proxy's reads, because the race detector cannot see the system calls of quickConn.
func newEdgeWith(t testing.TB, configure func(*handler), r route.Route, tasks ...string) *edge {
	t.Helper()
	r.Service, r.Name = "id-web", "web"
	if r.Scheme == "" {
		r.Scheme = route.HTTP
	}
	if !r.Secure {
		r.Plain = true
	}
	e := &edge{asked: make(chan string, 100)}
	e.handler = &handler{
		tables: newTables(func(s []route.Service) routes {
			if len(s) == 0 {
				return fixed{}
			}
			return fixed{"web.test": &r}
		}),
		log:  newAccessLog(t.TempDir()),
		held: newHeldRequests(maxConnections()),
		ask:  func(s string) { e.asked <- s },
		challenge: func(_ *http.Request, host, token string) string {
			return map[string]string{"web.test/known": "proof"}[host+"/"+token]
		},
	}
	e.set(t, tasks...)
	configure(e.handler)
	e.addr = e.serve(t, newFrontend(e.handler, e.handler.succeeded, newConnections(maxConnections())))
	e.client = clientTo(t, e.addr, nil)
	return e
}

// serve accepts client connections until the test ends, and returns the listening address.
func (e *edge) serve(t testing.TB, f *frontend) string {
	l := listen(t)
	go f.run()
	go f.accept(l, nil)
	t.Cleanup(func() { _ = f.server.Close() })
	return l.Addr().String()
}

func (e *edge) set(t testing.TB, tasks ...string) {
	t.Helper()
	retire(e.tables.update(update{Set: []lb.HTTPService{serviceOf(t, tasks...)}}))
}

func serviceOf(t testing.TB, tasks ...string) lb.HTTPService {
	s := lb.HTTPService{Service: route.Service{ID: "id-web", Name: "web"}}
	for _, a := range tasks {
		at, err := netip.ParseAddrPort(a)
		if err != nil {
			t.Fatal(err)
		}
		s.Backends = append(s.Backends, lb.HTTPBackend{Task: "task-" + a, Addr: at.Addr(), Port: at.Port()})
	}
	return s
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// clientTo returns an HTTP client that always connects to addr, whatever host the request's URL names.
func clientTo(t testing.TB, addr string, roots *x509.CertPool) *http.Client {
	tr := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		},
		TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true, DisableCompression: true, MaxIdleConnsPerHost: 64,
	}
	t.Cleanup(tr.CloseIdleConnections)
	return &http.Client{Transport: tr, Timeout: 20 * time.Second, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// task starts an HTTP server that acts as a task, and returns its address.
func task(t testing.TB, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func says(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) }
}

// do sends a request to the reverse proxy under test. Each header has the form "Name: value".
func (e *edge) do(t testing.TB, method, path, body string, headers ...string) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequest(method, "http://web.test"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range headers {
		k, v, _ := strings.Cut(h, ": ")
		req.Header.Add(k, v)
	}
	resp, err := e.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(b)
}

func (e *edge) want(t testing.TB, status int, text string, method, path, body string, headers ...string) *http.Response {
	t.Helper()
	resp, got := e.do(t, method, path, body, headers...)
	if resp.StatusCode != status || !strings.Contains(got, text) {
		t.Fatalf("%s %s: %d %q, want %d %q", method, path, resp.StatusCode, got, status, text)
	}
	return resp
}

// wantProblem checks that a request fails, and that only the access log says why.
func (e *edge) wantProblem(t testing.TB, status int, problem string, method, path, body string, headers ...string) {
	t.Helper()
	e.want(t, status, "This site cannot answer right now. Please try again in a moment.\n", method, path, body, headers...)
	e.awaitProblem(t, problem)
}

// awaitProblem reads the access log until an entry has a problem with the text.
func (e *edge) awaitProblem(t testing.TB, text string) {
	t.Helper()
	for {
		problem := e.nextEntry(t).Problem
		if strings.Contains(problem, text) {
			return
		}
		t.Logf("the access log has the problem %q, waiting for %q", problem, text)
	}
}

// entries returns the entries of the access log that nextEntry has not returned yet.
func (e *edge) entries() []Entry {
	e.unread = append(e.unread, e.log.take(nil)...)
	return e.unread
}

// nextEntry waits for the next entry of the access log.
func (e *edge) nextEntry(t testing.TB) Entry {
	t.Helper()
	eventually(t, "the access log has another entry", func() bool { return len(e.entries()) > 0 })
	entry := e.unread[0]
	e.unread = e.unread[1:]
	return entry
}

// eventually waits for a condition.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(15 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("not within 15 s: " + what)
		}
	}
}

func echoHeaders(w http.ResponseWriter, r *http.Request) {
	_, _ = fmt.Fprintf(w, "%s %s %s\n", r.Method, r.RequestURI, r.Host)
	_ = r.Header.Write(w)
}
