package router

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

func withSteps(t *testing.T, h http.HandlerFunc, m ...route.Middleware) *edge {
	t.Helper()
	return newEdge(t, route.Route{PassHost: true, Middleware: m}, task(t, h))
}

func TestPrefixes(t *testing.T) {
	e := withSteps(t, echoHeaders, route.Middleware{StripPrefix: []string{"/none", "/api"}}, route.Middleware{AddPrefix: "/v1"})
	for path, want := range map[string]string{"/api/x?q=1": "/v1/x?q=1", "/api": "/v1/", "/api/a%2Fb": "/v1/a%2Fb", "/other": "/v1/other"} {
		e.want(t, 200, "GET "+want+" web.test\n", "GET", path, "")
	}
	e.want(t, 200, "X-Forwarded-Prefix: /api\r\n", "GET", "/api/x", "")
}

func TestRewrittenPaths(t *testing.T) {
	e := withSteps(t, echoHeaders, route.Middleware{RewritePath: &route.RewritePath{Regex: "^/(?:api|old)/(.*)", Replacement: "$1"}})
	for path, want := range map[string]string{"/api/x?q=1": "/x?q=1", "/api/a%2Fb": "/a%2Fb", "/%61pi/x": "/x", "/other": "/other"} {
		e.want(t, 200, "GET "+want+" web.test\n", "GET", path, "")
	}
	e = withSteps(t, echoHeaders, route.Middleware{RewritePath: &route.RewritePath{Regex: "(?s)^.*$", Replacement: "/status"}})
	e.want(t, 200, "GET /status web.test\n", "GET", "/admin", "")
}

func TestRedirects(t *testing.T) {
	for _, c := range []struct {
		m                  route.Middleware
		method, path, want string
		status             int
	}{
		{route.Middleware{RedirectScheme: &route.RedirectScheme{Scheme: "https"}}, "GET", "/x?q", "https://web.test/x?q", 302},
		{route.Middleware{RedirectScheme: &route.RedirectScheme{Scheme: "https", Port: "8443", Permanent: true}}, "POST", "/", "https://web.test:8443/", 308},
		{route.Middleware{RedirectScheme: &route.RedirectScheme{Scheme: "http"}}, "GET", "/", "", 200},
		{route.Middleware{RedirectRegex: &route.RedirectRegex{Regex: `^http://web\.test/old/(.*)`, Replacement: "http://web.test/new/$1", Permanent: true}}, "GET", "/old/a", "http://web.test/new/a", 301},
		{route.Middleware{RedirectRegex: &route.RedirectRegex{Regex: "/old", Replacement: "/new"}}, "GET", "/x", "", 200},
	} {
		e := withSteps(t, says("ok"), c.m)
		if got := e.want(t, c.status, "", c.method, c.path, "").Header.Get("Location"); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestHeaders(t *testing.T) {
	e := withSteps(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "secret")
		echoHeaders(w, r)
	}, route.Middleware{Headers: &route.Headers{
		Request:  map[string]string{"X-Forwarded-Proto": "https", "Cookie": "", "Host": "inner.test", "x-new": "a\r\nEvil: b"},
		Response: map[string]string{"Server": "", "X-Frame-Options": "DENY"},
	}})
	resp, got := e.do(t, "GET", "/", "", "Cookie: a=b")
	for _, want := range []string{"GET / inner.test\n", "X-Forwarded-Proto: https\r\n", "X-New: a  Evil: b\r\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
	if strings.Contains(got, "Cookie") || resp.Header.Get("Server") != "" || resp.Header.Get("X-Frame-Options") != "DENY" {
		t.Errorf("%s%v", got, resp.Header)
	}
}

func TestCORS(t *testing.T) {
	e := withSteps(t, says("ok"), route.Middleware{Headers: &route.Headers{CORS: &route.CORS{
		Origins: []string{"https://a.test"}, OriginRegexes: []string{`^https://.*\.b\.test$`}, Methods: []string{"GET", "PUT"}, Credentials: true, MaxAge: time.Minute,
	}}})
	for origin, ok := range map[string]bool{"https://a.test": true, "https://x.b.test": true, "https://evil.test": false} {
		for _, method := range []string{"GET", "OPTIONS"} {
			resp, body := e.do(t, method, "/", "", "Origin: "+origin, "Access-Control-Request-Method: PUT")
			if got := resp.Header.Get("Access-Control-Allow-Origin"); ok != (got == origin) || (method == "GET") != (body == "ok") || resp.Header.Get("Vary") != "Origin" {
				t.Errorf("%s %s: %d %v", method, origin, resp.StatusCode, resp.Header)
			}
		}
	}
}

// TestCORSWithCredentials checks that CORS responses list the requested values instead of "*" when
// credentials are allowed, because browsers treat "*" as a literal name in that case.
func TestCORSWithCredentials(t *testing.T) {
	everything := route.CORS{Origins: []string{"*"}, Methods: []string{"*"}, Headers: []string{"*"}, Expose: []string{"*"}, MaxAge: -time.Second}
	for credentials, want := range map[bool][]string{false: {"*", "*", "*", "*"}, true: {"https://a.test", "PATCH", "x-a, authorization", "X-App"}} {
		c := everything
		c.Credentials = credentials
		e := withSteps(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-App", "1") }, route.Middleware{Headers: &route.Headers{CORS: &c}})
		ask := []string{"Origin: https://a.test", "Access-Control-Request-Method: PATCH", "Access-Control-Request-Headers: x-a, authorization"}
		resp, _ := e.do(t, "OPTIONS", "/", "", ask...)
		for i, name := range []string{"Origin", "Methods", "Headers"} {
			if got := resp.Header.Get("Access-Control-Allow-" + name); got != want[i] {
				t.Errorf("credentials %v: %s %q, want %q", credentials, name, got, want[i])
			}
		}
		if resp.Header.Get("Access-Control-Max-Age") != "-1" {
			t.Errorf("%v", resp.Header)
		}
		resp, _ = e.do(t, "PATCH", "/", "", ask[0])
		if got := resp.Header.Get("Access-Control-Expose-Headers"); !strings.Contains(got, want[3]) || credentials == strings.Contains(got, "*") {
			t.Errorf("credentials %v: scripts see %q", credentials, got)
		}
	}
}

// TestPreflightBeforePassword checks that CORS preflight requests, which browsers send without credentials,
// get a response but do not reach a task.
func TestPreflightBeforePassword(t *testing.T) {
	auth := route.Middleware{BasicAuth: &route.BasicAuth{Users: map[string]string{"sha": "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="}}}
	sso := route.Middleware{ForwardAuth: &route.ForwardAuth{Address: "http://none"}}
	own := route.Middleware{Headers: &route.Headers{CORS: &route.CORS{Origins: []string{"https://a.test"}, Credentials: true}}}
	ask := []string{"Origin: https://a.test", "Access-Control-Request-Method: PUT", "Access-Control-Request-Headers: authorization"}
	for name, c := range map[string]struct {
		steps                        []route.Middleware
		status                       int
		origin, headers, credentials string
	}{
		"a password":                      {[]route.Middleware{auth}, 204, "*", "*, Authorization", ""},
		"a password, CORS settings":       {[]route.Middleware{auth, own}, 204, "https://a.test", "", "true"},
		"an authentication server":        {[]route.Middleware{sso}, 503, "", "", ""},
		"one, and CORS settings after it": {[]route.Middleware{sso, own}, 204, "https://a.test", "", "true"},
	} {
		e := withSteps(t, says("the task"), c.steps...)
		resp, got := e.do(t, "OPTIONS", "/", "", ask...)
		h := resp.Header
		if resp.StatusCode != c.status || strings.Contains(got, "the task") || h.Get("Access-Control-Allow-Origin") != c.origin ||
			h.Get("Access-Control-Allow-Headers") != c.headers || h.Get("Access-Control-Allow-Credentials") != c.credentials {
			t.Errorf("%s: %d %v %s", name, resp.StatusCode, h, got)
		}
	}
	e := withSteps(t, says("the task"), auth)
	e.want(t, 401, "", "OPTIONS", "/", "", ask[0]) // With only an Origin header, this is not a CORS preflight request.
	e.want(t, 401, "", "OPTIONS", "/", "", append(ask, "Authorization: "+basic("sha", "wrong"))...)
	e.want(t, 200, "the task", "OPTIONS", "/", "", append(ask, "Authorization: "+basic("sha", "secret"))...)
	e.want(t, 401, "", "PUT", "/", "", ask[0])
}

// TestUntyped checks that no Content-Type is added to a response that has none, because browsers might
// otherwise execute stored content as HTML or script.
func TestUntyped(t *testing.T) {
	untyped := func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Content-Type"] = nil
		_, _ = io.WriteString(w, "<html><script>"+strings.Repeat("x", len(r.URL.Path)*1000))
	}
	for _, m := range [][]route.Middleware{nil, {{DetectType: true}}} {
		e := withSteps(t, untyped, m...)
		for _, size := range []int{0, smallBody * 2} { // Each request size uses a different code path for the response.
			for _, path := range []string{"/", "/large"} {
				resp, _ := e.do(t, "POST", path, strings.Repeat("x", size))
				if got, typed := resp.Header["Content-Type"]; typed != (m != nil) {
					t.Errorf("%d bytes, %s, %+v: %q", size, path, m, got)
				}
			}
		}
	}
}

// TestSTS checks that the Strict-Transport-Security header is not sent over plain HTTP (RFC 6797, 7.2).
func TestSTS(t *testing.T) {
	for force, want := range map[bool]string{false: "", true: "max-age=1"} {
		headers := route.Middleware{Headers: &route.Headers{ForceSTS: force, Response: map[string]string{sts: "max-age=1"}}}
		e := withSteps(t, says("ok"), headers)
		if got := e.want(t, 200, "ok", "GET", "/", "").Header.Get(sts); got != want {
			t.Errorf("forced: %v, by HTTP: %q", force, got)
		}
		e = newEdge(t, route.Route{Secure: true, Plain: true, Middleware: []route.Middleware{headers}}, task(t, says("ok")))
		e.proxies.set([]netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
		if got := e.want(t, 200, "ok", "GET", "/", "", "X-Forwarded-Proto: https").Header.Get(sts); got != "max-age=1" {
			t.Errorf("forced: %v, by HTTPS: %q", force, got)
		}
	}
}

func TestCompress(t *testing.T) {
	text := strings.Repeat("shoal ", 1000)
	e := withSteps(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", map[string]string{"/png": "image/png"}[r.URL.Path]+map[string]string{"/text": "text/plain", "/short": "text/plain"}[r.URL.Path])
		w.Header().Set("Etag", `"1"`)
		if r.URL.Path == "/short" {
			_, _ = io.WriteString(w, "short")
			return
		}
		_, _ = io.WriteString(w, text)
	}, route.Middleware{Compress: &route.Compress{}})
	for path, want := range map[string]bool{"/text": true, "/png": false, "/short": false} {
		for accept, ok := range map[string]bool{"br, gzip": true, "gzip;q=0": false, "identity": false} {
			req, _ := http.NewRequest("GET", "http://web.test"+path, nil)
			req.Header.Set("Accept-Encoding", accept)
			resp, err := e.client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			if packed := resp.Header.Get("Content-Encoding") == "gzip"; packed != (want && ok) {
				t.Errorf("%s, %s: compressed: %v", path, accept, packed)
			} else if packed {
				r, err := gzip.NewReader(resp.Body)
				if err != nil {
					t.Fatal(err)
				}
				if b, err := io.ReadAll(r); string(b) != text || err != nil || resp.Header.Get("Etag") != `"1-shoal-gzip"` {
					t.Errorf("%d bytes, %v, %v", len(b), err, resp.Header)
				}
			}
			_ = resp.Body.Close()
		}
	}
}

func TestBasicAuth(t *testing.T) {
	e := withSteps(t, echoHeaders, route.Middleware{BasicAuth: &route.BasicAuth{Remove: true, HeaderField: "X-User", Users: map[string]string{
		"bcrypt": "$2y$04$NqJfe7QBHDdQU0G5b.KzjOrVOlICYcQk3LiE76aCaIZFApR2UQ5sC", // These hashes were generated with htpasswd.
		"md5":    "$apr1$Z3pcgMRg$akK0jnhASanPOb8JhlRID.",
		"sha":    "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=",
	}}})
	for _, user := range []string{"bcrypt", "md5", "sha"} {
		for range 2 { // The second attempt uses the cached password check.
			e.want(t, 200, "X-User: "+user+"\r\n", "GET", "/", "", "Authorization: "+basic(user, "secret"))
			resp := e.want(t, 401, "", "GET", "/", "", "Authorization: "+basic(user, "wrong"))
			if resp.Header.Get("Www-Authenticate") == "" {
				t.Error("browsers would not ask for a password")
			}
		}
	}
	e.want(t, 401, "", "GET", "/", "", "Authorization: "+basic("nobody", "secret"))
	e.want(t, 401, "", "GET", "/", "")
	if _, got := e.do(t, "GET", "/", "", "Authorization: "+basic("sha", "secret")); strings.Contains(got, "Authorization") {
		t.Error("the task sees the password")
	}
}

func basic(user, password string) string {
	r := &http.Request{Header: http.Header{}}
	r.SetBasicAuth(user, password)
	return r.Header.Get("Authorization")
}

func TestRateLimit(t *testing.T) {
	e := withSteps(t, says("ok"), route.Middleware{Name: "m", RateLimit: &route.RateLimit{Average: 1, Period: time.Hour, Burst: 3, By: route.ClientKey{Header: "X-Key"}}})
	for _, key := range []string{"a", "b"} {
		for i := range 5 {
			want := 200
			if i >= 3 {
				want = 429
			}
			resp := e.want(t, want, "", "GET", "/", "", "X-Key: "+key)
			if want == 429 && resp.Header.Get("Retry-After") != "3600" {
				t.Errorf("Retry-After: %s", resp.Header.Get("Retry-After"))
			}
		}
	}
	// Evenly spaced requests at exactly the rate limit are all accepted despite jitter. At a slightly higher
	// rate, some are rejected.
	for every, want := range map[time.Duration]int{50 * time.Millisecond: 0, 45 * time.Millisecond: 90, 25 * time.Millisecond: 490} {
		l, start, refused := newLimiter(route.RateLimit{Average: 20, Burst: 1}), time.Now(), 0
		for i := range 1000 {
			delay, ok := l.take("a", start.Add(time.Duration(i)*every+time.Duration(i%3-1)*5*time.Millisecond))
			if !ok {
				refused++
			} else if delay > 25*time.Millisecond {
				t.Fatalf("a request waits %v", delay)
			}
		}
		if refused < want || want == 0 && refused > 0 {
			t.Errorf("%d of 1000 requests, one each %v, are refused, want at least %d", refused, every, want)
		}
	}
	// IPv6 clients are rate-limited per subnet, because a client can use any IP address in its subnet.
	for _, by := range []route.ClientKey{{}, {Depth: 1}} {
		key := func(client string) string {
			x := &exchange{client: newClient("["+client+"]:99", false, "80"), xff: []string{client}}
			return x.limitKey(by)
		}
		if a := key("2001:db8:1:2::1"); a != key("2001:db8:1:2:3::4") || a == key("2001:db8:1:3::1") || key("192.0.2.1") == key("192.0.2.2") {
			t.Errorf("%+v: %s, %s, %s", by, a, key("2001:db8:1:2:3::4"), key("2001:db8:1:3::1"))
		}
	}
	l := newLimiter(route.RateLimit{Average: 1, Burst: 1})
	for i := range maxLimited * 2 {
		l.of(string(rune(i)), time.Now())
	}
	if len(l.clients) > maxLimited {
		t.Errorf("%d clients are remembered", len(l.clients))
	}
}

func TestAllowFrom(t *testing.T) {
	ranges := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/8")}
	e := withSteps(t, says("ok"), route.Middleware{AllowFrom: &route.AllowFrom{Ranges: ranges[:1]}})
	e.want(t, 200, "ok", "GET", "/", "")
	e = withSteps(t, says("ok"), route.Middleware{AllowFrom: &route.AllowFrom{Ranges: ranges[1:]}})
	e.want(t, 403, "", "GET", "/", "", "X-Forwarded-For: 10.1.1.1")
	e = withSteps(t, says("ok"), route.Middleware{AllowFrom: &route.AllowFrom{Ranges: ranges[1:], Status: 404}})
	e.want(t, 404, "404: Not Found.\n", "GET", "/", "")
	e = withSteps(t, says("ok"), route.Middleware{AllowFrom: &route.AllowFrom{Ranges: ranges[1:], By: route.ClientKey{Depth: 2}}})
	e.want(t, 200, "ok", "GET", "/", "", "X-Forwarded-For: 9.9.9.9, 10.1.1.1, 9.9.9.9")
	e.want(t, 403, "", "GET", "/", "", "X-Forwarded-For: 10.1.1.1")
}

func TestMaxBody(t *testing.T) {
	e := withSteps(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }, route.Middleware{MaxBody: 100})
	e.want(t, 200, "", "POST", "/", strings.Repeat("x", 100))
	e.want(t, 413, "", "POST", "/", strings.Repeat("x", 101))
	// The request has no Content-Length.
	resp, err := e.client.Post("http://web.test/", "", io.MultiReader(strings.NewReader(strings.Repeat("x", 101))))
	if err != nil {
		t.Fatal(err)
	}
	if _ = resp.Body.Close(); resp.StatusCode != 413 {
		t.Errorf("status %d", resp.StatusCode)
	}
}

func TestSticky(t *testing.T) {
	a, b := task(t, says("a")), task(t, says("b"))
	e := newEdge(t, route.Route{Sticky: &route.Cookie{Name: "at", HTTPOnly: true}}, a, b)
	resp, first := e.do(t, "GET", "/", "")
	cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
	for range 20 {
		if resp := e.want(t, 200, first, "GET", "/", "", "Cookie: "+cookie); resp.Header.Get("Set-Cookie") != "" {
			t.Error("the client gets its cookie again")
		}
	}
	stays := map[string]string{"a": b, "b": a}[first]
	e.set(t, stays) // Remove the task that the client's sticky cookie refers to.
	if resp := e.want(t, 200, "", "GET", "/", "", "Cookie: "+cookie); resp.Header.Get("Set-Cookie") == "" {
		t.Error("the client keeps the cookie of a task that left")
	}
}

// TestFar checks that tasks marked as far get only the requests that nearby tasks cannot answer, and requests
// from clients that are already bound to them by a sticky cookie.
func TestFar(t *testing.T) {
	near := httptest.NewServer(says("near"))
	defer near.Close()
	e := newEdge(t, route.Route{Sticky: &route.Cookie{Name: "at"}})
	set := func(far ...string) {
		s := serviceOf(t, near.Listener.Addr().String())
		for _, b := range serviceOf(t, far...).Backends {
			b.Far = true
			s.Backends = append(s.Backends, b)
		}
		retire(e.tables.update(update{Set: []lb.HTTPService{s}}))
	}
	far := task(t, says("far"))
	e.set(t, far)
	resp, _ := e.do(t, "GET", "/", "")
	cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
	set(far, task(t, says("far, too")))
	for range 20 {
		e.want(t, 200, "near", "GET", "/", "")
		e.want(t, 200, "far", "GET", "/", "", "Cookie: "+cookie)
	}
	near.Close()
	for range 20 {
		e.want(t, 200, "far", "GET", "/", "")
	}
}

func TestHealth(t *testing.T) {
	sick := task(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	e := newEdge(t, route.Route{Health: &route.Health{Path: "/health", Interval: 10 * time.Millisecond, Timeout: time.Second}}, sick, task(t, says("well")))
	eventually(t, "the sick task is found", func() bool {
		for _, b := range e.tables.now.Load().byKey[targetKey{"id-web", "web", 0}].pool.now.Load().all {
			if b.unhealthy.Load() {
				return true
			}
		}
		return false
	})
	for range 20 {
		e.want(t, 200, "well", "GET", "/", "")
	}
	e.set(t, sick)
	e.wantProblem(t, 503, "passes its health check", "GET", "/", "")
}

// TestHealthRedirects checks that a health check follows a redirect only if it points to the same task.
func TestHealthRedirects(t *testing.T) {
	away := task(t, says("another server"))
	at := task(t, func(w http.ResponseWriter, r *http.Request) {
		to := map[string]string{"/health": "/health/", "/name": "http://web.test/health/", "/address": "http://127.0.0.1/health/", "/away": "http://" + away + "/", "/login": "/broken", "/loop": "/loop"}[r.URL.Path]
		switch {
		case to != "":
			http.Redirect(w, r, to, http.StatusFound)
		case r.URL.Path == "/broken", r.Host != "web.test" && r.Host != "127.0.0.1", r.Header.Get("X-Check") != "1":
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	b := newBackend("task", netip.MustParseAddrPort(at), route.HTTP)
	defer b.leave()
	for _, c := range []struct {
		path   string
		status int
		follow bool
		well   bool
	}{
		{"/health", 0, true, true},
		{"/health", 200, true, true},
		{"/health", 200, false, false},
		{"/name", 200, true, true},
		{"/address", 200, true, true}, // Servers omit the port from a redirect if they assume that it is the default port.
		{"/login", 0, true, false},
		{"/login", 0, false, true},
		{"/away", 0, true, true}, // The task responded with a redirect, which counts as healthy.
		{"/away", 200, true, false},
		{"/loop", 0, true, false},
	} {
		err := b.check(route.Health{Path: c.path, Status: c.status, Redirects: c.follow, Host: "web.test", Headers: map[string]string{"X-Check": "1"}, Timeout: 10 * time.Second})
		if (err == nil) != c.well {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
