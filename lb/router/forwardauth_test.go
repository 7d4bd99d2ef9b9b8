package router

import (
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// gate is an authentication server for tests that accepts a single user.
func gate(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Cookie") != "user=ann" {
		w.Header().Set("Location", "https://auth.test/?to="+r.Header.Get("X-Forwarded-Uri"))
		w.Header().Set("Set-Cookie", "seen=1")
		w.WriteHeader(http.StatusFound)
		_, _ = io.WriteString(w, "log in: "+r.Host)
		return
	}
	for _, name := range []string{"Method", "Proto", "Host", "Uri", "For"} {
		w.Header().Add("Remote-Groups", r.Header.Get("X-Forwarded-"+name))
	}
	w.Header().Set("Remote-User", "ann")
	w.Header().Set("X-Other", "x")
	_, _ = io.WriteString(w, "welcome")
}

func portIn(t *testing.T, addr string) string {
	t.Helper()
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// TestForwardAuth checks that no request reaches a task without the approval of the authentication server,
// even while that server has no running task.
func TestForwardAuth(t *testing.T) {
	auth := task(t, gate)
	port := portIn(t, auth)
	a := &route.ForwardAuth{Address: "http://gate:" + port + "/check?x=y", ResponseRegex: "^Remote-"}
	var reached atomic.Int32
	web := task(t, func(w http.ResponseWriter, r *http.Request) {
		reached.Add(1)
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(append(body, '\n'))
		echoHeaders(w, r)
	})
	e := newEdge(t, route.Route{PassHost: true, Middleware: []route.Middleware{{Name: "m", ForwardAuth: a}}}, web)
	servers := func(tasks ...string) {
		t.Helper()
		s := serviceOf(t, tasks...)
		s.ID, s.Name, s.Labels = "id-gate", "sso_gate", map[string]string{"shoal.http": "auth.test"}
		retire(e.tables.update(update{Set: []lb.HTTPService{s}}))
	}
	e.wantProblem(t, 503, "the authentication server gate for this URL is not a service", "GET", "/", "")
	servers()
	e.wantProblem(t, 503, "service sso_gate has no running task", "GET", "/", "")
	servers("127.0.0.1:1") // The port in the forward-auth URL is used, not the port given here.

	resp := e.want(t, 302, "log in: gate:"+port, "POST", "/a?b=c", "text", "Remote-User: ann")
	if to := resp.Header.Get("Location"); to != "https://auth.test/?to=/a?b=c" || resp.Header.Get("Set-Cookie") != "seen=1" {
		t.Errorf("the client gets %v", resp.Header)
	}
	e.want(t, 302, "", "HEAD", "/", "")
	if n := reached.Load(); n != 0 {
		t.Fatalf("%d requests reached the task without the authentication server's word", n)
	}
	_, got := e.do(t, "POST", "/a?b=c", "text", "Cookie: user=ann", "Remote-User: eve", "Remote_user: eve", "Remote-Name: eve", "If-None-Match: 1")
	for _, want := range []string{"text\nPOST /a?b=c web.test\n", "Remote-User: ann\r\n", "Remote-Groups: POST\r\n", "Remote-Groups: http\r\n", "Remote-Groups: web.test\r\n", "Remote-Groups: /a?b=c\r\n", "Remote-Groups: 127.0.0.1\r\n", "If-None-Match: 1\r\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
	if strings.Contains(got, "eve") || strings.Contains(got, "X-Other") {
		t.Errorf("the task sees what the client says of itself, or too much: %s", got)
	}
	servers() // The authentication server's task is gone.
	e.wantProblem(t, 503, "service sso_gate has no running task", "GET", "/", "", "Cookie: user=ann")
}

// TestForwardAuthOutside checks that the authentication server may be outside the cluster, but that labels
// cannot make the reverse proxy send requests to addresses that only its own host can reach.
func TestForwardAuthOutside(t *testing.T) {
	var asked atomic.Int32
	auth := task(t, func(w http.ResponseWriter, r *http.Request) { asked.Add(1); gate(w, r) })
	a := &route.ForwardAuth{Address: "http://" + auth, ResponseHeaders: []string{"remote-user"}, RequestHeaders: []string{"Cookie"}}
	e := newEdge(t, route.Route{Middleware: []route.Middleware{{ForwardAuth: a}}}, task(t, echoHeaders))
	e.wantProblem(t, 502, "does not respond", "GET", "/", "", "Cookie: user=ann")
	if asked.Load() != 0 {
		t.Error("the router asked an address of its host")
	}
	for text, want := range map[string]bool{"192.0.2.1": true, "10.0.0.1": true, "2001:db8::1": true, "127.0.0.1": false, "::1": false, "::ffff:127.0.0.1": false, "169.254.169.254": false, "fe80::1": false, "0.0.0.0": false} {
		if got := mayReach(netip.MustParseAddr(text)); got != want {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}

	e = edgeWithLocalAuth(t, a, task(t, echoHeaders))
	e.want(t, 302, "log in", "GET", "/", "")
	e.want(t, 200, "Remote-User: ann\r\n", "GET", "/", "", "Cookie: user=ann")
}

// edgeWithLocalAuth returns a proxy that may ask an authentication server on the loopback interface.
func edgeWithLocalAuth(t *testing.T, a *route.ForwardAuth, task string) *edge {
	steps := []step{forwardAuth(a, newOutside(a, func(netip.Addr) bool { return true }))}
	return newEdgeWith(t, func(h *handler) { h.tables.now.Load().byKey[targetKey{"id-web", "web", 0}].steps = steps }, route.Route{}, task)
}

// TestForwardAuthOptions tests Traefik's forward-auth options that change the request to the authentication
// server or the response to the client.
func TestForwardAuthOptions(t *testing.T) {
	auth := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Header.Get("Cookie") == "" {
			w.Header().Set("Location", "/login?"+r.Method+string(body))
			w.WriteHeader(http.StatusFound)
			return
		}
		w.Header().Set("X-Name", "ann")
		w.Header()["Set-Cookie"] = []string{"session=auth; Path=/", "other=auth"}
	}))
	t.Cleanup(auth.Close)
	web := task(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Set-Cookie"] = []string{"session=app", "other=app"}
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	})
	var e *edge
	with := func(a route.ForwardAuth) {
		a.Address = auth.URL + "/check"
		e = edgeWithLocalAuth(t, &a, web)
	}
	roots := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: auth.Certificate().Raw}))
	with(route.ForwardAuth{})
	e.wantProblem(t, 502, "does not respond", "GET", "/", "")
	with(route.ForwardAuth{Roots: "nonsense"})
	e.wantProblem(t, 502, "does not respond", "GET", "/", "")
	for want, a := range map[string]route.ForwardAuth{
		"/login?GET":                 {Roots: roots},
		"/login?POST":                {Insecure: true, KeepMethod: true},
		"/login?GETtext":             {Insecure: true, Body: 4},
		auth.URL + "/login?POSTtext": {Insecure: true, Body: 100, KeepMethod: true, ResolveLocation: true},
	} {
		with(a)
		if got := e.want(t, 302, "", "POST", "/", "text").Header.Get("Location"); got != want {
			t.Errorf("%+v: to %q, want %q", a, got, want)
		}
	}
	with(route.ForwardAuth{Insecure: true, Body: 3})
	e.want(t, 413, "too large", "POST", "/", "text", "Cookie: a=b")
	e.want(t, 200, "abc", "POST", "/", "abc", "Cookie: a=b") // The rejected request does not affect the next request.
	with(route.ForwardAuth{Insecure: true, Body: 1 << 20, Cookies: []string{"session"}, UserHeader: "X-Name"})
	for _, size := range []int{4, smallBody * 2} {
		resp := e.want(t, 200, strings.Repeat("x", size), "POST", "/", strings.Repeat("x", size), "Cookie: a=b")
		if got := resp.Header["Set-Cookie"]; !slices.Equal(got, []string{"other=app", "session=auth; Path=/"}) {
			t.Errorf("the client gets the cookies %q", got)
		}
		if l := e.nextEntry(t); l.User != "ann" {
			t.Errorf("the access log has the user %q", l.User)
		}
	}
}

// TestForwardAuthByAddress checks that a user who may not refer to another stack's authentication server by
// name cannot reach its tasks by IP address either.
func TestForwardAuthByAddress(t *testing.T) {
	tables := newTables(compileRoutes())
	labels := map[string]string{"shoal.http": "web.test", "shoal.http.forward-auth": "http://10.0.0.5:9091"}
	for name, c := range map[string]struct {
		scope *api.Scope
		task  bool
	}{
		"an administrator's": {nil, true}, "of one stack": {&api.Scope{Stack: "shop"}, false},
		"with one that is allowed": {&api.Scope{Stack: "shop", Allow: []string{"auth-server:sso"}}, false},
		"with all":                 {&api.Scope{Stack: "shop", Allow: []string{"auth-server"}}, true},
	} {
		s := lb.HTTPService{Service: route.Service{ID: "web", Name: "shop_web", Stack: "shop", Scope: c.scope, Labels: labels}}
		tables.update(update{All: true, Set: []lb.HTTPService{s}, Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}})
		r := tables.now.Load().Routes()[0]
		a := r.Middleware[0].ForwardAuth
		for address, want := range map[string]bool{"10.0.0.5": c.task, "::ffff:10.0.0.5": c.task, "10.0.1.5": true, "127.0.0.1": false} {
			if got := tables.mayAsk(r, a, netip.MustParseAddr(address)); got != want {
				t.Errorf("%s, %s: %v, want %v", name, address, got, want)
			}
		}
	}
}
