package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// browser returns an HTTP client that sends requests for all domains to one host, over new or keep-alive
// connections. The client trusts the cluster's certificates and does not follow redirects.
func browser(t testing.TB, from, to *testbed.Host, roots *x509.CertPool, keep bool) *http.Client {
	transport := &http.Transport{
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			_, port, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			return from.Dial(ctx, network, net.JoinHostPort(to.IP.String(), port))
		},
		TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: !keep, ForceAttemptHTTP2: keep,
	}
	t.Cleanup(transport.CloseIdleConnections)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &http.Client{
		Transport: transport, Jar: jar, Timeout: patience,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// page requests a URL and returns the status code, the body and the Location header of the response.
func page(t testing.TB, c *http.Client, address string, edit ...func(*http.Request)) (status int, text, location string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range edit {
		e(req)
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(raw), resp.Header.Get("Location")
}

// TestHTTPRoutes assigns domains to services with shoal's label and with Traefik's labels. Every node must
// serve these domains with a certificate from the cluster's CA, while tasks are replaced and daemons are
// upgraded.
func TestHTTPRoutes(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	h1, h2 := bed.Host(0), bed.Host(1)
	roots := x509.NewCertPool()
	if root := testbed.Must(t, h1.Shoal("http", "ca")); !roots.AppendCertsFromPEM([]byte(root)) {
		t.Fatalf("no root before the first route: %s", root)
	}
	create(t, h1, "--name", "shop", "--replicas", "2", "--label", "shoal.http=shop.test", "--label", "shoal.http.sticky=true", testbed.WebV1)
	testbed.Must(t, h1.Docker("service", "create", "--detach", "--no-resolve-image", "--name", "old",
		"--label", "traefik.enable=true", "--label", "traefik.http.routers.old.rule=Host(`old.test`) && PathPrefix(`/api`)",
		"--label", "traefik.http.routers.old.entrypoints=websecure", "--label", "traefik.http.routers.old.tls.certresolver=le",
		"--label", "traefik.http.services.old.loadbalancer.server.port=80", "--label", "traefik.http.routers.old.middlewares=gate",
		"--label", "traefik.http.middlewares.gate.basicauth.users=ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=", testbed.WebV1))
	testbed.Eventually(t, patience, running(t, h1, "old", 1))

	// Tools that compare the service with its source file must not see the labels that the managers add.
	if labels := testbed.Must(t, h1.Docker("service", "inspect", "--format", "{{json .Spec.Labels}}", "old")); strings.Contains(labels, "shoal.http") {
		t.Errorf("clients see labels that nobody wrote: %s", labels)
	}
	for _, h := range bed.Hosts() {
		c := browser(t, bed.Client(), h, roots, true)
		if status, text, _ := page(t, c, "https://shop.test/"); status != http.StatusOK || !strings.Contains(text, "version: v1") {
			t.Errorf("by %s: %d %s", h.Name, status, text)
		}
		if status, _, to := page(t, c, "http://shop.test/a?b=c"); status != http.StatusPermanentRedirect || to != "https://shop.test/a?b=c" {
			t.Errorf("by %s, without TLS: %d, to %s", h.Name, status, to)
		}
		if status, text, _ := page(t, c, "https://old.test/api", preflight); status != http.StatusNoContent || text != "" {
			t.Errorf("by %s, a browser that asks whether a script may send the password: %d %s", h.Name, status, text)
		}
		if status, _, _ := page(t, c, "https://old.test/api"); status != http.StatusUnauthorized {
			t.Errorf("by %s, without a password: %d", h.Name, status)
		}
		ann := func(r *http.Request) { r.SetBasicAuth("ann", "test") }
		if status, text, _ := page(t, c, "https://old.test/api", ann); status != http.StatusOK {
			t.Errorf("by %s, with a password: %d %s", h.Name, status, text)
		}
		if status, _, _ := page(t, c, "https://old.test/else", ann); status != http.StatusNotFound {
			t.Errorf("by %s, beside the path: %d", h.Name, status)
		}
	}
	shown(t, func() testbed.Result { return h1.Shoal("http", "ls") }, "Host(`shop.test`)", "cluster until", "Host(`old.test`) && PathPrefix(`/api`)")
	requested(t, h1, h2)
	tracedRequests(t, bed, roots)
	guarded(t, bed, roots)
	strangers(t, bed)
	publicSite(t, bed, roots)

	var loads []*load
	for _, h := range bed.Hosts() {
		for _, keep := range []bool{false, true} {
			loads = append(loads, startBrowserLoad(t, browser(t, bed.Client(), h, roots, keep), "https://shop.test/"))
		}
	}
	update(t, h1, "--force", "--update-delay", "0s", "shop")

	// After an upgrade, the reverse proxy process of the new release takes over from the process of the
	// previous release.
	newer := filepath.Join(t.TempDir(), "shoal")
	binary, err := os.ReadFile(testbed.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(newer, append(binary, "newer"...), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, h := range []*testbed.Host{h2, h1} {
		do(t, h.StopShoal)
		h.Install(newer)
		do(t, startShoal(h))
	}
	update(t, h1, "--env-add", "VERSION=v7", "--update-order", "start-first", "--update-delay", "0s", "shop")
	for _, l := range loads {
		testbed.Eventually(t, patience, l.met("v7"))
		testbed.Eventually(t, patience, l.steady)
		l.unharmed(t)
	}
	nodeReportsReachability(t, h1, h2, bed.Client())
}

// preflight turns a request into a CORS preflight request.
func preflight(r *http.Request) {
	r.Method = http.MethodOptions
	r.Header.Set("Origin", "https://shop.test")
	r.Header.Set("Access-Control-Request-Method", http.MethodPut)
	r.Header.Set("Access-Control-Request-Headers", "authorization")
}

// guarded tests forward authentication, in which an authentication server allows or denies requests. The
// requests arrive through a load balancer.
func guarded(t *testing.T, bed *testbed.Bed, roots *x509.CertPool) {
	h1, h2 := bed.Host(0), bed.Host(1)
	create(t, h1, "--name", "sso_gate", "--label", "shoal.http=gate.test", testbed.WebV1)
	create(t, h1, "--name", "office", "--label", "shoal.http=office.test", "--label", "shoal.http.forward-auth=http://gate/health", testbed.WebV1)
	c := browser(t, bed.Client(), h2, roots, true)
	status := func(want int, address string, edit ...func(*http.Request)) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			if got, text, _ := page(t, c, address, edit...); got != want {
				return fmt.Errorf("%s: %d %s, want %d", address, got, text, want)
			}
			return nil
		})
	}
	status(http.StatusOK, "https://office.test/")
	status(http.StatusOK, "https://gate.test/health/fail")
	status(http.StatusServiceUnavailable, "https://office.test/")
	status(http.StatusOK, "https://gate.test/health/ok")

	balanced := func(r *http.Request) {
		r.Header.Set("X-Forwarded-For", "198.51.100.9")
		r.Header.Set("X-Forwarded-Proto", "https")
	}
	status(http.StatusPermanentRedirect, "http://office.test/balanced", balanced)
	testbed.Must(t, h1.Shoal("swarm", "update", "--http-trusted-proxies", bed.Client().IP.String()))
	status(http.StatusOK, "http://office.test/balanced", balanced)
	// The second proxy appends to both the X-Forwarded-For and the X-Forwarded-Proto header.
	status(http.StatusOK, "http://office.test/balanced-twice", func(r *http.Request) {
		r.Header.Set("X-Forwarded-For", "198.51.100.9, "+bed.Client().IP.String())
		r.Header.Set("X-Forwarded-Proto", "https, http")
	})
	shown(t, func() testbed.Result { return h1.Shoal("service", "logs", "--access", "office") }, `198.51.100.9 - - [`, `"GET /balanced HTTP/1.1" 200`)
}

// strangers deploys two stacks that share only the ingress network. The hostnames of one stack must not
// resolve in the other stack, which has its own service with the same name.
func strangers(t *testing.T, bed *testbed.Bed) {
	h := bed.Host(0)
	// The site of the blog runs on both nodes, so it has a task next to each task of the shop and a task elsewhere.
	site := func(mode, domain string) string {
		return fmt.Sprintf("    image: %s\n    deploy: {mode: %s, labels: {shoal.http.tls: 'off', shoal.http: %s}}\n", testbed.WebV1, mode, domain)
	}
	for name, text := range map[string]string{
		"shop": "services:\n  site:\n    hostname: db\n" + site("replicated", "shop.strangers.test") +
			"  mail:\n    hostname: mail.strangers.test\n" + site("replicated", "mail.strangers.test"),
		"blog": "services:\n  site:\n" + site("global", "blog.strangers.test") + "  db:\n    image: " + testbed.WebV1 + "\n",
	} {
		file := filepath.Join(t.TempDir(), name+".yml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		testbed.Must(t, h.Shoal("stack", "deploy", "--detach", "--resolve-image", "never", "-c", file, name))
	}
	for name, n := range map[string]int{"shop_site": 1, "shop_mail": 1, "blog_site": 2, "blog_db": 1} {
		testbed.Eventually(t, patience, running(t, h, name, n))
	}
	db := (&netBed{bed: bed, h: h}).vip(t, "blog_db", "blog_default")
	for _, p := range spotsOf(t, bed, "blog_site") {
		testbed.Eventually(t, patience, func() error {
			r, err := p.talk(t, webapp.Question{"name", "db"}, webapp.Question{"name", "mail.strangers.test"}, webapp.Question{"get", "http://db/"})
			if err != nil || !slices.Equal(r[0].Names, []string{db}) || len(r[1].Names) > 0 || r[2].Error != "" {
				return fmt.Errorf("on %s: %+v, %w; want db at %s, and no mail server", p.host.Name, r, err, db)
			}
			return nil
		})
	}
	testbed.Must(t, h.Shoal("stack", "rm", "shop", "blog"))
}

// requested checks the access logs that two nodes keep for the service "shop".
func requested(t *testing.T, h1, h2 *testbed.Host) {
	ask := func() testbed.Result { return h1.Shoal("service", "logs", "--access", "--format", "json", "shop") }
	shown(t, ask, `"host":"shop.test","path":"/"`, `"status":200`, `"node":"`+h1.Name+`"`, `"node":"`+h2.Name+`"`)
	if r := ask(); r.Stderr != "" {
		t.Errorf("requests of two nodes: %s", r.Stderr)
	}
	if r := h1.Shoal("service", "logs", "--access", "--tail", "1", "old"); r.Err() != nil || len(lines(r.Stdout)) != 1 || !strings.Contains(r.Stdout, `"GET /api HTTP/`) {
		t.Errorf("the last request: %v %s%s", r.Err(), r.Stdout, r.Stderr)
	}
	for _, h := range []*testbed.Host{h1, h2} {
		c, err := h.API()
		if err != nil {
			t.Fatal(err)
		}
		_, text, _ := page(t, c.HTTPClient(), "http://shoal/metrics")
		if w := missing(text, `shoal_http_requests_total{route="shop",service="shop",status="2xx"} 1`, `shoal_http_request_seconds_count{route="shop",service="shop"}`); w != "" {
			t.Errorf("%s has no figure %s", h.Name, w)
		}
		_ = c.Close()
	}
}

// TestHTTPErrors tests routes that are invalid, are in conflict or do not serve, on one node.
func TestHTTPErrors(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	t.Run("refusals", func(t *testing.T) { httpRefusals(t, h, outside) }) // This part needs a cluster without other routes.
	t.Run("route must serve", func(t *testing.T) { routeMustServe(t, h, outside) })
}

// httpRefusals checks that errors in an HTTP route are reported when the route is deployed.
func httpRefusals(t *testing.T, h, outside *testbed.Host) {
	for label, want := range map[string]string{
		"shoal.http=https://a.test": "shoal.http=a.test",
		"shoal.http.prot=80":        "did you mean shoal.http.port?",
		"shoal.http=a.test:8080":    "shoal.http.port=8080",
	} {
		r := h.Shoal("service", "create", "--detach", "--no-resolve-image", "--label", label, testbed.WebV1)
		if r.Err() == nil || !strings.Contains(r.Stderr, want) {
			t.Errorf("%s: %v %s, want %q", label, r.Err(), r.Stderr, want)
		}
	}
	r := h.Shoal("service", "create", "--detach", "--no-resolve-image", "--name", "x", "--replicas", "0",
		"--label", "traefik.http.routers.x.rule=Host(`a.test)", testbed.WebV1)
	if r.Err() != nil || !strings.Contains(r.Stdout+r.Stderr, "backtick") {
		t.Errorf("a rule without its last backtick: %v %s %s", r.Err(), r.Stdout, r.Stderr)
	}

	// If another reverse proxy already publishes the HTTP ports, shoal must not take over the ports and must
	// report the conflict.
	create(t, h, "--name", "traefik", "--publish", "80:80", testbed.WebV1)
	create(t, h, "--name", "app", "--label", "shoal.http=app.test", testbed.WebV1)
	shown(t, func() testbed.Result { return h.Shoal("http", "ls") }, "not served: service traefik publishes port 80")
	if _, err := answers(outside, url(h, "80"), 1); err != nil {
		t.Errorf("the other router's port: %v", err)
	}
	for _, args := range [][]string{{"--label", "shoal.http=app.test"}, {"--publish", "443:80"}} {
		r := h.Shoal(slices.Concat([]string{"service", "create", "--detach", "--no-resolve-image", "--name", "aaa"}, args, []string{testbed.WebV1})...)
		if r.Err() == nil || !strings.Contains(r.Stderr, "app") {
			t.Errorf("%v takes requests away from app: %v %s", args, r.Err(), r.Stderr)
		}
	}
	testbed.Must(t, h.Shoal("service", "rm", "traefik"))
	testbed.Eventually(t, patience, func() error {
		c := browser(t, outside, h, nil, false)
		c.Timeout = time.Second
		resp, err := c.Get("http://app.test/")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusPermanentRedirect {
			return fmt.Errorf("status %s", resp.Status)
		}
		return nil
	})
}
