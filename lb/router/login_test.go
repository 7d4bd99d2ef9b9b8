package router

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/lb/route"
)

// overHTTPS makes a request count as secure, because the tests' clients are trusted proxies.
const overHTTPS = "X-Forwarded-Proto: https"

// loginEdge is a reverse proxy with a console domain, and a manager that knows the token "good" and the code "code".
type loginEdge struct {
	*edge
	key          ed25519.PrivateKey
	isWithoutAny atomic.Bool // No manager answers.
}

func newLoginEdge(t *testing.T, login *route.Login, app http.HandlerFunc) *loginEdge {
	return newLoginEdgeFor(t, route.Route{Secure: true, Plain: true, Login: login}, app)
}

func newLoginEdgeFor(t *testing.T, r route.Route, app http.HandlerFunc) *loginEdge {
	e := &loginEdge{key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	ask := func(_ context.Context, _ net.Addr, q appsession.Request) (appsession.Answer, error) {
		switch {
		case e.isWithoutAny.Load():
			return appsession.Answer{}, errors.New("no manager")
		case q.Token.Reveal() == "good", q.Code.Reveal() == "code" && q.Verifier.Reveal() == "mine":
			return appsession.Answer{Session: secret.New(e.sign(t, func(*appsession.Session) {})), Back: "//evil.test/x"}, nil
		}
		return appsession.Answer{Refusal: "refused", IsForbidden: q.Token.Reveal() == "reader"}, nil
	}
	e.edge = newEdgeWith(t, func(h *handler) { h.sessions.ask = ask }, r, task(t, app))
	e.console.Store(new("ops.test"))
	e.proxies.set([]netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
	e.setStamps("stamp")
	return e
}

func (e *loginEdge) setStamps(stamps ...string) {
	e.sessions.set(api.AppLogins{Key: e.key[ed25519.SeedSize:], Stamps: stamps})
}

func (e *loginEdge) sign(t *testing.T, change func(*appsession.Session)) string {
	s := appsession.Session{Host: "web.test", User: "ann", Stamp: "stamp", Expires: time.Now().Add(time.Hour)}
	s.Stack = "shop"
	change(&s)
	text, err := s.Sign(e.key)
	if err != nil {
		t.Error(err)
	}
	return text
}

func (e *loginEdge) cookie(t *testing.T, change func(*appsession.Session)) string {
	return "Cookie: " + sessionCookie("shop") + "=" + e.sign(t, change)
}

func (e *loginEdge) validCookie(t *testing.T) string {
	return e.cookie(t, func(*appsession.Session) {})
}

// send writes a request exactly as given, and returns the response with the connection behind it.
func (e *loginEdge) send(t *testing.T, line, body string, headers ...string) (*http.Response, io.Reader) {
	t.Helper()
	conn, err := net.Dial("tcp", e.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	head := strings.Join(append([]string{line + " HTTP/1.1", "Host: web.test", overHTTPS}, headers...), "\r\n")
	if _, err := fmt.Fprintf(conn, "%s\r\n\r\n%s", head, body); err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(conn)
	resp, err := http.ReadResponse(in, nil)
	if err != nil {
		t.Fatal(err)
	}
	return resp, in
}

func TestLoginFlow(t *testing.T) {
	e := newLoginEdge(t, &route.Login{Stack: "shop"}, echoHeaders)
	e.want(t, http.StatusPermanentRedirect, "", "GET", "/", "", e.validCookie(t))
	e.want(t, http.StatusUnauthorized, "Shoal-Token", "GET", "/", "", overHTTPS)
	e.want(t, http.StatusUnauthorized, "", "POST", "/", "x", overHTTPS, "Accept: text/html")

	resp := e.want(t, http.StatusFound, "", "GET", "/a?b=c", "", overHTTPS, "Accept: text/html")
	to, err := url.Parse(resp.Header.Get("Location"))
	if err != nil {
		t.Fatal(err)
	}
	verifier := resp.Cookies()[0]
	want := appsession.Attempt{Host: "web.test", Challenge: appsession.ChallengeOf(verifier.Value), Back: "/a?b=c"}
	if got := appsession.ParseAttempt(to.Query()); to.Host != "ops.test" || got != want || strings.Contains(to.RawQuery, verifier.Value) {
		t.Errorf("the browser is sent to %s", to)
	}

	const back = appsession.ReturnPath + "?code=code"
	e.want(t, http.StatusForbidden, "another browser", "GET", back, "", overHTTPS)
	resp = e.want(t, http.StatusSeeOther, "", "GET", back, "", overHTTPS, "Cookie: "+verifierCookie+"=mine")
	if to := resp.Header.Get("Location"); to != "https://web.test/evil.test/x" {
		t.Errorf("the browser returns to %s", to)
	}
	c := resp.Cookies()[0]
	if !strings.HasPrefix(c.Name, "__Host-") || !c.Secure || !c.HttpOnly || c.Domain != "" || c.SameSite != http.SameSiteLaxMode {
		t.Errorf("the cookie is %s", resp.Header.Get("Set-Cookie"))
	}

	e.isWithoutAny.Store(true)
	sent := "Cookie: a=1; " + c.Name + "=" + c.Value + "; b=2"
	resp, seen := e.do(t, "GET", "/", "", overHTTPS, sent, "Shoal-User: root", "Connection: Shoal-User")
	if !strings.Contains(seen, "Shoal-User: ann\r\n") || !strings.Contains(seen, "Cookie: a=1; b=2\r\n") || strings.Contains(seen, "root") {
		t.Errorf("the app sees:\n%s", seen)
	}
	if got := resp.Header.Get("Cache-Control"); got != "private" {
		t.Errorf("Cache-Control is %q", got)
	}
	resp = e.want(t, http.StatusOK, "logged out", "GET", appsession.LogoutPath, "", overHTTPS, sent)
	if removed := resp.Cookies(); len(removed) != 1 || removed[0].Name != c.Name || removed[0].MaxAge >= 0 {
		t.Errorf("the logout sets %v", removed)
	}
}

func TestSessionIsValidOnlyWhereItWasIssued(t *testing.T) {
	e := newLoginEdge(t, &route.Login{Stack: "shop"}, says("app"))
	for name, change := range map[string]func(*appsession.Session){
		"host":    func(s *appsession.Session) { s.Host = "pr-1.web.test" },
		"stack":   func(s *appsession.Session) { s.Stack = "blog" },
		"readers": func(s *appsession.Session) { s.IsPreview = true },
		"stamp":   func(s *appsession.Session) { s.Stamp = "revoked" },
		"expiry":  func(s *appsession.Session) { s.Expires = time.Now() },
	} {
		if resp, _ := e.do(t, "GET", "/", "", overHTTPS, e.cookie(t, change)); resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("with another %s: %s", name, resp.Status)
		}
	}
	valid := e.validCookie(t)
	e.want(t, http.StatusOK, "app", "GET", "/", "", overHTTPS, valid)
	e.key = ed25519.NewKeyFromSeed([]byte(strings.Repeat("x", ed25519.SeedSize)))
	e.want(t, http.StatusUnauthorized, "", "GET", "/", "", overHTTPS, e.validCookie(t))
	e.setStamps("other")
	e.want(t, http.StatusUnauthorized, "", "GET", "/", "", overHTTPS, valid)
}

func TestOtherOriginsCannotUseASession(t *testing.T) {
	e := newLoginEdge(t, &route.Login{Stack: "shop"}, says("app"))
	const sibling = "Sec-Fetch-Site: same-site"
	for _, c := range []struct {
		status  int
		method  string
		headers []string
	}{
		{200, "POST", []string{"Sec-Fetch-Site: same-origin", "Origin: null"}},
		{200, "GET", []string{"Origin: https://web.test"}},
		{200, "GET", []string{sibling, "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"}},
		{403, "POST", []string{sibling, "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"}},
		{403, "GET", []string{sibling, "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: iframe"}},
		{403, "GET", []string{sibling, "Sec-Fetch-Mode: no-cors", "Sec-Fetch-Dest: script", "Accept: text/html"}},
		{403, "GET", []string{"Origin: https://pr-1.web.test", "Connection: Upgrade", "Upgrade: websocket"}},
		{403, "GET", []string{"Origin: http://web.test"}},
		{403, "POST", []string{"Origin: null"}},
	} {
		if resp, _ := e.do(t, c.method, "/", "", append(c.headers, overHTTPS, e.validCookie(t))...); resp.StatusCode != c.status {
			t.Errorf("%s with %v: %s, want %d", c.method, c.headers, resp.Status, c.status)
		}
	}
}

func TestTokenHeader(t *testing.T) {
	e := newLoginEdge(t, &route.Login{Stack: "shop"}, echoHeaders)
	e.want(t, http.StatusUnauthorized, "no valid token", "GET", "/", "", overHTTPS, "Shoal-Token: bad", e.validCookie(t))
	e.want(t, http.StatusForbidden, "does not give access", "GET", "/", "", overHTTPS, "Shoal-Token: reader")
	e.want(t, http.StatusOK, "Authorization: Bearer own", "GET", "/", "", overHTTPS, "shoal-token: good", "Authorization: Bearer own")
	e.isWithoutAny.Store(true)
	e.want(t, http.StatusOK, "Shoal-User: ann", "GET", "/", "", overHTTPS, "Shoal-Token: good")
	e.setStamps()
	e.wantProblem(t, http.StatusServiceUnavailable, "no manager", "GET", "/", "", overHTTPS, "Shoal-Token: good")
}

// TestNoRouteGetsCredentials uses a route without a login. A chunked body makes a request leave the fast path.
func TestNoRouteGetsCredentials(t *testing.T) {
	e := newLoginEdge(t, nil, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = fmt.Fprint(w, r.Header, r.Trailer)
	})
	headers := []string{
		"Shoal-User: leak", "shoal-user: leak", "SHOAL_USER: leak", "Shoal.User: leak", "Shoal-Token: leak", "shoal_token: leak",
		"Cookie: __Host-shoal-0=leak", "Cookie: own=kept;__Host-shoal-app-1=leak", "Shoal-Users: kept",
	}
	const chunks = "1\r\nx\r\n0\r\nShoal-User: leak\r\nShoal_Token: leak\r\nSum: kept\r\n\r\n"
	fast, _ := e.send(t, "GET /", "", headers...)
	slow, _ := e.send(t, "POST /", chunks, append(headers, "Transfer-Encoding: chunked", "Trailer: Sum, Shoal-User")...)
	for kept, resp := range map[int]*http.Response{2: fast, 3: slow} {
		seen, err := io.ReadAll(resp.Body)
		if err != nil || strings.Contains(string(seen), "leak") || strings.Count(string(seen), "kept") != kept {
			t.Errorf("the app sees %s, %v", seen, err)
		}
	}
}

func TestExemptPathsCannotBeEscaped(t *testing.T) {
	e := newLoginEdge(t, &route.Login{Stack: "shop", Except: []string{"/hook"}}, echoHeaders)
	for path, want := range map[string]string{
		"/hook": "/hook", "/hook/a.json?x=/../%2f": "/hook/a.json?x=/../%2f", "/admin/../hook/": "/hook/",
		"/hooks": "", "/hook.php": "", "/Hook": "", "/admin?/hook": "", "/hook/../admin": "", "/hook/%2e%2e/admin": "",
		"/hook/..%2fadmin": "", "/hook%2f..%2fadmin": "", "/hook/%252e%252e/admin": "", "/hook/..;/admin": "", "/hook;/admin": "",
		`/hook/..\admin`: "", "/hook/.%00./admin": "", "/hook//admin": "", "/admin%2f..%2fhook": "", "/admin#/../hook/..": "",
		"/hook/\uff0e\uff0e/admin": "",
	} {
		resp, _ := e.send(t, "GET "+path, "", "X-Original-URL: /admin", "X_Rewrite_Url: /admin")
		seen, err := io.ReadAll(resp.Body)
		switch {
		case err != nil:
			t.Fatal(err)
		case want == "" && resp.StatusCode != http.StatusUnauthorized:
			t.Errorf("%s: %s, and the app sees %s", path, resp.Status, seen)
		case want != "" && (!strings.HasPrefix(string(seen), "GET "+want+" ") || strings.Contains(string(seen), "admin")):
			t.Errorf("%s: %s %s", path, resp.Status, seen)
		}
	}
}

func TestOpenConnectionsEndWithTheirSession(t *testing.T) {
	endless := func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer func() { _ = conn.Close() }()
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = io.Copy(io.Discard, conn)
	}
	e := newLoginEdge(t, &route.Login{Stack: "shop"}, endless)
	open := func(cookie string) (rests []io.Reader) {
		stream, restOfStream := e.send(t, "GET /", "", cookie)
		socket, restOfSocket := e.send(t, "GET /", "", cookie, "Connection: Upgrade", "Upgrade: websocket")
		if stream.StatusCode != http.StatusOK || socket.StatusCode != http.StatusSwitchingProtocols {
			t.Fatalf("the stream has %s, and the WebSocket %s", stream.Status, socket.Status)
		}
		return []io.Reader{restOfStream, restOfSocket}
	}
	awaitEnd := func(rests []io.Reader, stillOpen int) {
		t.Helper()
		for _, rest := range rests {
			if _, err := io.Copy(io.Discard, rest); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "the ended connections are released", func() bool {
			e.sessions.mu.Lock()
			defer e.sessions.mu.Unlock()
			return len(e.sessions.open) == stillOpen
		})
	}
	e.setStamps("bob", "stamp")
	ofAnn := open(e.validCookie(t))
	ofBob := open(e.cookie(t, func(s *appsession.Session) { s.Stamp = "bob" }))
	e.setStamps("stamp")
	awaitEnd(ofBob, len(ofAnn))
	awaitEnd(open(e.cookie(t, func(s *appsession.Session) { s.Expires = time.Now().Add(3 * time.Second) })), len(ofAnn))
}

func TestPreviewPassword(t *testing.T) {
	e := newLoginEdge(t, &route.Login{Stack: "shop", IsPreview: true, PasswordHash: api.PasswordHash("sesame")}, echoHeaders)
	const typed = "Authorization: Basic cHJldmlldzpzZXNhbWU=" // preview:sesame
	e.want(t, http.StatusUnauthorized, "requires a login", "GET", "/", "", overHTTPS, typed)
	e.console.Store(new(""))
	e.want(t, http.StatusUnauthorized, "password", "GET", "/", "", overHTTPS)
	e.want(t, http.StatusUnauthorized, "password", "GET", "/", "", overHTTPS, "Authorization: Basic cHJldmlldzp3cm9uZw==")
	e.want(t, http.StatusOK, "Shoal-User: preview", "GET", "/", "", "Shoal-Token: sesame")
	e.want(t, http.StatusForbidden, "", "POST", "/", "", overHTTPS, typed, "Origin: https://other.test")
	resp, seen := e.do(t, "GET", "/", "", overHTTPS, typed)
	if resp.StatusCode != http.StatusOK || strings.Contains(seen, "Authorization") || len(resp.Cookies()) != 1 {
		t.Fatalf("%s with the cookies %v, and the app sees:\n%s", resp.Status, resp.Cookies(), seen)
	}
	c := resp.Cookies()[0]
	e.want(t, http.StatusOK, "Bearer own", "GET", "/", "", overHTTPS, "Cookie: "+c.Name+"="+c.Value, "Authorization: Bearer own")
}

func TestLoginWithoutConsoleServesNobody(t *testing.T) {
	e := newLoginEdge(t, &route.Login{Stack: "shop"}, says("app"))
	e.console.Store(new(""))
	e.wantProblem(t, http.StatusServiceUnavailable, "no console domain", "GET", "/", "", overHTTPS, e.validCookie(t))
}

func TestLabelsCannotUndoTheLoginsHeaders(t *testing.T) {
	labels := &route.Headers{Response: map[string]string{"Cache-Control": "public, max-age=60", "Location": "https://evil.test/"}}
	guarded := route.Route{Secure: true, Login: &route.Login{Stack: "shop"}, Middleware: []route.Middleware{{Headers: labels}}}
	e := newLoginEdgeFor(t, guarded, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("CDN-Cache-Control", "max-age=60") })
	own := e.want(t, http.StatusFound, "", "GET", "/", "", overHTTPS, "Accept: text/html").Header
	if !strings.HasPrefix(own.Get("Location"), "https://ops.test/") || own.Get("Cache-Control") != "no-store" {
		t.Errorf("the redirect to the console has %v", own)
	}
	page := e.want(t, http.StatusOK, "", "GET", "/", "", overHTTPS, e.validCookie(t)).Header
	if page.Get("Cache-Control") != "max-age=60, private" || page.Get("CDN-Cache-Control") != "" {
		t.Errorf("the app's page has %v", page)
	}
}

func TestSiblingsCannotPlantOrRemoveTheCookie(t *testing.T) {
	e := newLoginEdge(t, &route.Login{Stack: "shop"}, echoHeaders)
	planted := strings.Replace(e.validCookie(t), "Cookie: ", "Cookie: \u2000", 1)
	e.want(t, http.StatusUnauthorized, "", "GET", "/", "", overHTTPS, planted)
	image := []string{overHTTPS, e.validCookie(t), "Sec-Fetch-Site: same-site", "Sec-Fetch-Mode: no-cors"}
	e.want(t, http.StatusForbidden, "other sites", "GET", appsession.LogoutPath, "", image...)
}
