package router

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// broken is a path prefix from a label that contains a line break. brokenPath is a request path that matches
// this prefix.
const (
	broken     = "/a\r\nX-User: admin"
	brokenPath = "/a%0D%0AX-User:%20admin/x"
)

// TestLineBreaksInRequests checks that a line break that a middleware puts into a request header cannot
// inject another header, however the request is sent. The keep-alive connection to the task must remain
// usable for the next request.
func TestLineBreaksInRequests(t *testing.T) {
	var connections atomic.Int32
	at := listen(t)
	server := &http.Server{Handler: http.HandlerFunc(echoHeaders), ConnState: func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			connections.Add(1)
		}
	}}
	go func() { _ = server.Serve(at) }()
	t.Cleanup(func() { _ = server.Close() })
	e := newEdge(t, route.Route{PassHost: true, Middleware: []route.Middleware{{StripPrefix: []string{broken}}}}, at.Addr().String())
	for range 3 {
		e.want(t, 200, "GET /ok web.test\n", "GET", "/ok", "")
		e.want(t, 400, "header X-Forwarded-Prefix would contain", "GET", brokenPath, "")
		e.want(t, 400, "header X-Forwarded-Prefix would contain", "POST", brokenPath, "small")
	}
	if n := connections.Load(); n != 1 {
		t.Errorf("the task got %d connections", n)
	}
	e.want(t, 400, "header X-Forwarded-Prefix would contain", "POST", brokenPath, strings.Repeat("large", smallBody))
	for _, l := range e.entries() {
		if (l.Status == 400) != strings.Contains(l.Problem, "X-Forwarded-Prefix") {
			t.Errorf("the access log says %+v", l)
		}
	}
}

// TestLineBreaksInQuestions checks that line breaks cannot inject headers into requests to authentication servers.
func TestLineBreaksInQuestions(t *testing.T) {
	refused := func(w http.ResponseWriter, r *http.Request) { t.Errorf("a server got %s %v", r.RequestURI, r.Header) }
	auth := task(t, refused)
	// Test a service of the cluster, and an external server, which is not allowed to be on this host.
	for _, name := range []string{"gate", "127.0.0.1"} {
		a := &route.ForwardAuth{Address: "http://" + name + ":" + portIn(t, auth)}
		e := newEdge(t, route.Route{Middleware: []route.Middleware{{StripPrefix: []string{broken}}, {Name: "m", ForwardAuth: a}}}, task(t, refused))
		s := serviceOf(t, auth)
		s.ID, s.Name, s.Labels = "id-gate", "gate", map[string]string{"shoal.http": "auth.test"}
		retire(e.tables.update(update{Set: []lb.HTTPService{s}}))
		e.want(t, 400, "header X-Forwarded-Prefix would contain", "GET", brokenPath, "")
	}
}

func TestCheckRequest(t *testing.T) {
	for _, c := range []struct{ method, target, host, name, value, want string }{
		{"GET", "/a?b=%0a", "web.test:80", "X-A", "a\tb é", ""},
		{"GET", "", "münchen.test", "X-A", "", ""},
		{"GET /x", "/", "web.test", "X-A", "", "method"},
		{"GET", "/ HTTP/1.1", "web.test", "X-A", "", "address"},
		{"GET", "/a\nb", "web.test", "X-A", "", "address"},
		{"GET", "/", "web.test\r\nX: y", "X-A", "", "host"},
		{"GET", "/", "web test", "X-A", "", "host"},
		{"GET", "/", "web.test", "X A", "", "name of a header"},
		{"GET", "/", "web.test", "X:A\r\n", "", "name of a header"},
		{"GET", "/", "web.test", "X-A", "a\nb", "header X-A"},
		{"GET", "/", "web.test", "X-A", "a\x00b", "header X-A"},
		{"GET", "/", "web.test", "X-A", "\x7f", "header X-A"},
	} {
		r, err := http.NewRequest("GET", "http://web.test/", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.URL.Path = "/a\r\n b" // A middleware may leave such a path. It is escaped when the request is written.
		r.Method, r.RequestURI, r.Header[c.name] = c.method, c.target, []string{c.value}
		switch err := checkRequest(r, c.host); {
		case c.want == "" && err != nil:
			t.Errorf("%q: %v", c, err)
		case c.want != "" && (err == nil || !strings.HasPrefix(err.Error(), "the "+c.want+" would contain")):
			t.Errorf("%q: %v", c, err)
		}
	}
}

// TestLengthFromLabels checks that Content-Length and Transfer-Encoding headers set by labels are ignored, so
// that only the actual body determines where a request ends.
func TestLengthFromLabels(t *testing.T) {
	e := withSteps(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, r.Method+" "+string(body)+strings.Join(r.TransferEncoding, ""))
	}, route.Middleware{Headers: &route.Headers{Request: map[string]string{"Content-Length": "1", "Transfer-Encoding": "chunked"}}})
	for range 2 {
		e.want(t, 200, "POST all", "POST", "/", "all")
		e.want(t, 200, "GET ", "GET", "/", "")
	}
}

// TestLineBreaksInResponses checks that line breaks from clients or labels cannot inject additional response headers.
func TestLineBreaksInResponses(t *testing.T) {
	for name, c := range map[string]struct {
		m      route.Middleware
		status int
		want   string
	}{
		"captured by a redirect": {
			route.Middleware{RedirectRegex: &route.RedirectRegex{Regex: "(?s)^http://web.test/(.*)$", Replacement: "https://b.test/$1"}},
			302,
			"Location: https://b.test/a%0D%0ASet-Cookie:%20x=y?q=%0D%0AEvil:1",
		},
		"in a redirect's label": {
			route.Middleware{RedirectRegex: &route.RedirectRegex{Regex: "^.*$", Replacement: "/x\r\nSet-Cookie: x=y"}},
			302,
			"Location: /x  Set-Cookie: x=y",
		},
		"in a realm": {
			route.Middleware{BasicAuth: &route.BasicAuth{Realm: "a\"\r\nSet-Cookie: x=y", Users: map[string]string{"ann": "{SHA}x"}}},
			401,
			`Www-Authenticate: Basic realm="a\"\r\nSet-Cookie: x=y", charset="UTF-8"`,
		},
		"in a header's label": {
			route.Middleware{Headers: &route.Headers{Response: map[string]string{"X-A": "a\r\nSet-Cookie: x=y\x00"}}},
			200,
			"X-A: a  Set-Cookie: x=y",
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := withSteps(t, says("ok"), c.m)
			conn, err := net.Dial("tcp", e.addr)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_, _ = io.WriteString(conn, "GET /a%0D%0ASet-Cookie:%20x=y?q=%0D%0AEvil:1 HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n")
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			name, value, _ := strings.Cut(c.want, ": ")
			if resp.StatusCode != c.status || resp.Header.Get(name) != value || len(resp.Cookies()) > 0 {
				t.Errorf("%d %q", resp.StatusCode, resp.Header)
			}
		})
	}
}
