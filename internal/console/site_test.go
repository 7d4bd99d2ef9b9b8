package console_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/access/idtoken"
	"github.com/shoal-cluster/shoal/internal/console"
	"github.com/shoal-cluster/shoal/internal/test/idp"
)

const host = "ops.example.com"

// gate is a fake API that accepts requests with a valid token, and reports which request it received.
type gate struct {
	t      *testing.T
	issuer access.Issuer
	logins *idtoken.Verifier
	mu     sync.Mutex
	last   *http.Request
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, why string) {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": why})
	}
	token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	if idtoken.Is(token) {
		c, err := g.logins.Verify(r.Context(), []access.Issuer{g.issuer}, token)
		if err != nil {
			refuse(http.StatusUnauthorized, err.Error())
			return
		}
		if !g.issuer.Mappings()[0].Fits(c) {
			refuse(http.StatusForbidden, g.issuer.NoRole(c))
			return
		}
	} else if token != "shoal_good" {
		refuse(http.StatusUnauthorized, "unknown token")
		return
	}
	if r.URL.RequestURI() != "/shoal/ui/assets/icon.svg?login" {
		g.mu.Lock()
		g.last = r
		g.mu.Unlock()
	}
	_, _ = io.WriteString(w, "page "+r.URL.Path)
}

// web is a test fixture that consists of the web console site, its identity provider and a browser.
type web struct {
	t       *testing.T
	gate    *gate
	people  *idp.Server
	browser *http.Client
	site    *httptest.Server
}

func newWeb(t *testing.T) *web {
	p := idp.Start(t)
	p.Person(time.Hour, map[string]any{"sub": "42", "email": "ann@example.com", "groups": []string{"ops"}})
	i := access.Issuer{URL: p.URL, ClientID: idp.ClientID, CA: p.CA, Roles: []string{"group=ops:admin"}}
	g := &gate{t: t, issuer: i, logins: idtoken.New(time.Now)}
	h, err := console.NewSite(console.SiteConfig{
		API: g, Host: func() string { return host }, Issuers: func() []access.Issuer { return []access.Issuer{i} },
		AppCode: appCode, Log: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	x := &web{t: t, gate: g, people: p, site: httptest.NewTLSServer(h)}
	t.Cleanup(x.site.Close)
	x.browser = x.newBrowser()
	return x
}

// newBrowser returns an HTTP client that follows redirects and sends requests for the console's domain to the
// test server.
func (x *web) newBrowser() *http.Client {
	jar, err := cookiejar.New(nil)
	if err != nil {
		x.t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if strings.HasPrefix(addr, host) {
			addr = x.site.Listener.Addr().String()
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}}
	x.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Jar: jar, Transport: transport}
}

// open fetches a page and returns the HTTP status, the body, and the final location after redirects.
func (x *web) open(c *http.Client, path string, header ...string) (status int, text, at string) {
	return x.do(c, http.MethodGet, path, nil, header...)
}

func (x *web) do(c *http.Client, method, path string, form url.Values, header ...string) (status int, text, at string) {
	x.t.Helper()
	if !strings.HasPrefix(path, "https:") {
		path = "https://" + host + path
	}
	r, err := http.NewRequestWithContext(x.t.Context(), method, path, strings.NewReader(form.Encode()))
	if err != nil {
		x.t.Fatal(err)
	}
	r.Header.Set("Accept", "text/html")
	if form != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
		if header[i] == "Host" {
			r.Host = header[i+1]
		}
	}
	resp, err := c.Do(r)
	if err != nil {
		x.t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		x.t.Fatal(err)
	}
	if resp.Request.URL.Host == host && !strings.Contains(resp.Header.Get("Content-Security-Policy"), "frame-ancestors 'none'") {
		x.t.Errorf("%s can be framed", path)
	}
	return resp.StatusCode, string(raw), resp.Request.URL.RequestURI()
}

func (x *web) want(status int, text, at string) func(int, string, string) {
	x.t.Helper()
	return func(gotStatus int, gotText, gotAt string) {
		x.t.Helper()
		if gotStatus != status || !strings.Contains(gotText, text) || at != "" && gotAt != at {
			x.t.Errorf("%d at %s: %s\nwant %d at %s: %s", gotStatus, gotAt, gotText, status, at, text)
		}
	}
}

// with returns the URL that starts a login with the identity provider, as the login page links to it.
func (x *web) with(back string) string {
	return "/login/with?" + url.Values{"provider": {x.people.URL}, "back": {back}}.Encode()
}

func TestSiteLogin(t *testing.T) {
	x := newWeb(t)
	b := x.browser
	status, text, _ := x.open(b, "/services/web?a=b")
	if link := strings.ReplaceAll(x.with("/services/web?a=b"), "&", "&amp;")[1:]; status != http.StatusUnauthorized || !strings.Contains(text, link) {
		t.Errorf("%d %s, want a link to %s", status, text, link)
	}
	x.want(200, "page /shoal/ui/services/web", "/services/web?a=b")(x.open(b, x.with("/services/web?a=b")))
	x.want(200, "page /shoal/ui/", "/")(x.open(b, "/"))
	x.want(200, "You have logged out", "/login?out")(x.do(b, http.MethodPost, "/logout", url.Values{}))
	x.want(401, "Log in", "/")(x.open(b, "/"))

	x.want(401, "Unknown token", "")(x.do(b, http.MethodPost, "/login", url.Values{"token": {"shoal_bad"}}))
	x.want(200, "page /shoal/ui/nodes", "/nodes")(x.do(b, http.MethodPost, "/login", url.Values{"token": {" shoal_good\n"}, "back": {"/nodes"}}))

	// A user without a role is told which claims the identity provider sent, and no login is stored in the browser.
	x.people.Person(time.Hour, map[string]any{"sub": "43", "email": "bob@example.com", "groups": []string{"sales"}})
	bob := x.newBrowser()
	x.want(403, "bob@example.com has no role in this cluster: no role mapping matches the groups sales", "")(x.open(bob, x.with("/")))
	x.want(401, "Log in", "/")(x.open(bob, "/"))

	// A large ID token is split across several cookies. A later login with a small token must remove the
	// extra cookies.
	x.people.Person(time.Hour, map[string]any{"sub": "42", "email": "ann@example.com", "groups": append(strings.Split(strings.Repeat("a-group-of-people ", 500), " "), "ops")})
	x.want(200, "page", "/")(x.open(b, x.with("/")))
	x.want(200, "page", "/")(x.do(b, http.MethodPost, "/login", url.Values{"token": {"shoal_good"}}))
}

// TestSiteRenewal checks that an expired ID token is renewed without prompting the user, if the identity
// provider allows it.
func TestSiteRenewal(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for two ID tokens to expire")
	}
	x := newWeb(t)
	person := map[string]any{"sub": "42", "email": "ann@example.com", "groups": []string{"ops"}}
	x.people.Person(4*time.Second, person)
	x.want(200, "page", "/")(x.open(x.browser, x.with("/")))
	time.Sleep(4100 * time.Millisecond)
	x.want(200, "event: end\ndata: Your session has expired.", "")(x.open(x.browser, "/nodes", "Accept", "text/event-stream"))
	x.want(401, `"ok":false`, "")(x.do(x.browser, http.MethodPost, "/do/scale", url.Values{}, "Accept", "application/json"))
	x.people.Person(4*time.Second, person)
	x.want(200, "page /shoal/ui/nodes", "/nodes")(x.open(x.browser, "/nodes"))
	time.Sleep(4100 * time.Millisecond)
	x.people.LoggedOut()
	status, text, at := x.open(x.browser, "/nodes")
	if status != 200 || !strings.Contains(text, "Your session has expired.") || !strings.Contains(text, `value="/nodes"`) || !strings.HasPrefix(at, "/login?") {
		t.Errorf("%d at %s: %s", status, at, text)
	}
}

// TestSiteGuards checks that the web console rejects cross-site requests, logins started in another browser,
// and forged requests.
func TestSiteGuards(t *testing.T) {
	x := newWeb(t)
	b := x.browser
	x.want(200, "page", "/")(x.do(b, http.MethodPost, "/login", url.Values{"token": {"shoal_good"}}))

	x.want(421, "does not serve its web console on this domain", "")(x.open(b, "/", "Host", "evil.example.com"))
	for _, header := range [][]string{{"Origin", "https://evil.example.com"}, {"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}} {
		for _, path := range []string{"/login", "/logout"} {
			x.want(403, "cross-origin", "")(x.do(b, http.MethodPost, path, url.Values{"token": {"shoal_good"}}, header...))
		}
	}
	x.want(200, "page", "/a/b")(x.open(b, "/a/b", "Shoal-Ui-Base", "https://evil.example.com/", "Shoal-Caller", "e30=", "Authorization", "Bearer shoal_bad", "Shoal-If-Index", "x"))
	got := x.gate.last
	if h := got.Header; h.Get(console.BaseHeader) != "/" || h.Get("Shoal-Caller") != "" || h.Get("Shoal-If-Index") != "" || h.Get("Cookie") != "" || h.Get("Authorization") != "Bearer shoal_good" {
		t.Errorf("the API got %v", h)
	}
	stay := *b
	stay.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for _, back := range []string{"https://evil.example.com/", "//evil.example.com/", `/\evil.example.com`, `\\evil.example.com`, "/%2F/evil.example.com", "javascript:alert(1)", "/\r\nSet-Cookie: a=b"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+host+"/login", strings.NewReader(url.Values{"token": {"shoal_good"}, "back": {back}}.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := stay.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		to, err := resp.Location()
		if err != nil || to.Host != host || to.Scheme != "https" || resp.Header.Get("Set-Cookie") != "" && strings.HasPrefix(resp.Header.Get("Set-Cookie"), "a=") {
			t.Errorf("%q leads to %v, %v", back, to, err)
		}
		for _, c := range resp.Cookies() {
			if !strings.HasPrefix(c.Name, "__Host-") || !c.Secure || !c.HttpOnly || c.SameSite != http.SameSiteLaxMode || c.Path != "/" || c.Domain != "" {
				t.Errorf("cookie %s", c)
			}
		}
	}

	// The identity provider's callback URL works only once, and only in the browser that started the login.
	_, _, _ = x.open(&stay, x.with("/"))
	asked := func(c *http.Client) string {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+host+x.with("/"), nil)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // Follow the redirect to the identity provider, and then read the provider's redirect back.
			resp, err := c.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			to, err := resp.Location()
			if err != nil {
				t.Fatal(err)
			}
			if r, err = http.NewRequestWithContext(t.Context(), http.MethodGet, to.String(), nil); err != nil {
				t.Fatal(err)
			}
		}
		return r.URL.String()
	}
	back := asked(&stay)
	x.want(400, "was started in a different browser", "")(x.open(x.newBrowser(), back))
	changed, err := url.Parse(back)
	if err != nil {
		t.Fatal(err)
	}
	q := changed.Query()
	q.Set("iss", "https://other.example.com")
	changed.RawQuery = q.Encode()
	x.want(401, "The login response came from an identity provider other than", "")(x.open(b, changed.String()))
	q.Set("iss", x.people.URL)
	q.Set("code", "x")
	changed.RawQuery = q.Encode()
	x.want(401, "invalid_grant", "")(x.open(b, changed.String()))
	other := q
	theirs, err := url.Parse(asked(&stay))
	if err != nil {
		t.Fatal(err)
	}
	// This authorization code belongs to another login, so its PKCE verifier does not match.
	other.Set("code", theirs.Query().Get("code"))
	changed.RawQuery = other.Encode()
	x.want(401, "invalid_grant", "")(x.open(b, changed.String()))
	x.want(200, "page", "/")(x.open(b, back))
	x.want(401, "invalid_grant", "")(x.open(b, back))
}

// TestSiteAttempts checks that an IP address that tries many tokens is rate-limited.
func TestSiteAttempts(t *testing.T) {
	x := newWeb(t)
	var mu sync.Mutex
	got := map[int]int{}
	var all sync.WaitGroup
	for i := range 200 {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+host+"/", nil)
		r.Header.Set("X-Real-Ip", "192.0.2.7")
		r.AddCookie(&http.Cookie{Name: "__Host-shoal-0", Value: fmt.Sprint("shoal_", i)})
		all.Go(func() {
			w := httptest.NewRecorder()
			x.site.Config.Handler.ServeHTTP(w, r)
			mu.Lock()
			defer mu.Unlock()
			got[w.Code]++
		})
	}
	all.Wait()
	if got[401] == 0 || got[429] < 50 || got[401]+got[429] != 200 {
		t.Errorf("answers by status: %v", got)
	}
}

// An attempt counts while the API is still checking it, so that a burst cannot get more tokens checked.
func TestSiteLimitsAttemptsThatAreBeingChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checked atomic.Int32
		slowAPI := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			checked.Add(1)
			time.Sleep(time.Millisecond)
			w.WriteHeader(http.StatusUnauthorized)
		})
		site, err := console.NewSite(console.SiteConfig{
			API: slowAPI, Host: func() string { return host }, Issuers: func() []access.Issuer { return nil }, Log: zap.NewNop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for i := range 100 {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+host+"/", nil)
			r.AddCookie(&http.Cookie{Name: "__Host-shoal-0", Value: fmt.Sprint("shoal_", i)})
			all.Go(func() { site.ServeHTTP(httptest.NewRecorder(), r) })
			synctest.Wait()
		}
		all.Wait()
		if got := checked.Load(); got != 64 {
			t.Errorf("the API has checked %d tokens, want 64", got)
		}
	})
}
