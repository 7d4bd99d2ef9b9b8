package router

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb/route"
)

// TestConsole checks that requests for the web console's domain go to the daemon, even if a service has a
// route for that domain, and that the console is served only over HTTPS.
func TestConsole(t *testing.T) {
	dir, err := openDirectory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(dir.close)
	e := newEdgeWith(t, func(h *handler) { h.daemon = toDaemon(dir) }, route.Route{Secure: true, Plain: true})
	host := "web.test" // The service also has a route for this domain.
	e.console.Store(&host)
	ask := func(secure bool) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(withClient(t.Context(), newClient("192.0.2.7:1234", secure, "443")), http.MethodGet, "https://Web.test/a%2Fb?c", nil)
		r.Header.Set("X-Real-Ip", "127.0.0.1")
		w := httptest.NewRecorder()
		e.ServeHTTP(w, r)
		return w
	}
	if w := ask(false); w.Code != http.StatusPermanentRedirect || w.Header().Get("Location") != "https://web.test/a%2Fb?c" {
		t.Errorf("without TLS: %d %v", w.Code, w.Header())
	}
	if w := ask(true); w.Code != http.StatusServiceUnavailable || w.Header().Get("Refresh") == "" {
		t.Errorf("without a daemon: %d %v", w.Code, w.Header())
	}
	l, err := dir.listen(consoleSocket)
	if err != nil {
		t.Fatal(err)
	}
	s := (&Router{cfg: Config{Console: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Host, " ", r.RequestURI, " ", r.Header["X-Real-Ip"])
	})}}).console()
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	text, err := io.ReadAll(ask(true).Body)
	if want := "Web.test /a%2Fb?c [192.0.2.7]"; err != nil || string(text) != want {
		t.Errorf("%s, %v; want %s", text, err, want)
	}
}

// TestOwnResponsesDoNotAwaitBodies checks that a client that never sends its request body still gets the
// reverse proxy's own response, and is then disconnected.
func TestOwnResponsesDoNotAwaitBodies(t *testing.T) {
	dir, err := openDirectory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(dir.close)
	challenge := func(*http.Request, string, string) string { return "proof" }
	e := newEdgeWith(t, func(h *handler) { h.challenge = challenge }, route.Route{Secure: true, Plain: true})
	host := "console.test"
	e.console.Store(&host)
	for name, c := range map[string]struct {
		server       *http.Server
		path, status string
		host         string
	}{
		"no route":             {newServer(e.handler, nil), "/", "404", "other.test"},
		"a redirect":           {newServer(e.handler, nil), "/", "308", host},
		"a challenge":          {newServer(e.handler, nil), challengePath + "token", "200", host},
		"the console's proxy":  {newServer(toDaemon(dir), nil), "/", "503", host},
		"the console's server": {(&Router{}).console(), "/", "404", host},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := listen(t)
			go func() { _ = c.server.Serve(l) }()
			defer c.server.Close()
			conn, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Length: 100\r\n\r\n", c.path, c.host)
			if text, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(text), "HTTP/1.1 "+c.status) {
				t.Errorf("got %q, %v; want %s", text, err, c.status)
			}
		})
	}
}
