package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/cookiejar"
	neturl "net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/shoal-cluster/shoal/internal/test/idp"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestConsoleDomain tests the logins, the webhooks and the API at the console's domain, through a worker.
func TestConsoleDomain(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	t.Run("login", func(t *testing.T) { consoleLogin(t, bed) })
	t.Run("git webhook", func(t *testing.T) { gitWithToken(t, bed) })
	t.Run("API", func(t *testing.T) { apiOnConsoleDomain(t, bed) })
	t.Run("app login", func(t *testing.T) { appLogin(t, bed) })
}

// consoleLogin checks that a user can log in to the web console at the cluster's console domain,
// through a worker, and can view pages until the user's role is removed.
func consoleLogin(t *testing.T, bed *testbed.Bed) {
	manager, worker, outside := bed.Host(0), bed.Host(1), bed.Client()
	create(t, manager, "--name", "web", testbed.WebV1)

	l, err := outside.Listen("tcp", outside.IP.String()+":443")
	if err != nil {
		t.Fatal(err)
	}
	cert, key := selfSigned(t, outside.IP.String())
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	p := idp.StartOn(t, l, pair)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, cert, 0o600); err != nil {
		t.Fatal(err)
	}
	p.Person(time.Hour, map[string]any{"sub": "42", "email": "ann@example.com", "groups": []string{"devs"}})
	testbed.Must(t, manager.Shoal("swarm", "update", "--oidc-issuer", p.URL, "--oidc-client-id", idp.ClientID, "--oidc-ca", ca, "--oidc-role", "group=ops:admin"))
	contains(t, testbed.Must(t, manager.Shoal("swarm", "update", "--ui", "ops.test")), "https://ops.test/login/back")
	refused(t, manager.Shoal("service", "create", "--detach", "--no-resolve-image", "--label", "shoal.http=ops.test/x", testbed.WebV1), "the console of this swarm already uses the domain ops.test")

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	roots.AppendCertsFromPEM([]byte(testbed.Must(t, manager.Shoal("http", "ca"))))
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return outside.Dial(ctx, network, strings.Replace(addr, "ops.test", worker.IP.String(), 1))
	}}
	t.Cleanup(transport.CloseIdleConnections)
	ann := &http.Client{Jar: jar, Transport: transport, Timeout: patience}
	html := func(r *http.Request) { r.Header.Set("Accept", "text/html") }
	testbed.Eventually(t, patience, func() error { // Retry until the nodes have received the console's domain.
		resp, err := ann.Get("https://ops.test/")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			return fmt.Errorf("without a login: %s", resp.Status)
		}
		return nil
	})

	logIn := "https://ops.test/login/with?" + neturl.Values{"provider": {p.URL}, "back": {"/services/web"}}.Encode()
	if status, text, _ := page(t, ann, logIn, html); status != http.StatusForbidden || !strings.Contains(text, "no role mapping matches the groups devs") {
		t.Errorf("without a role: %d %s", status, text)
	}
	testbed.Must(t, manager.Shoal("swarm", "update", "--oidc-role", "group=devs:admin"))
	if status, text, _ := page(t, ann, logIn, html); status != http.StatusOK || !strings.Contains(text, "ann@example.com") || !strings.Contains(text, "Service · shoal</title>") {
		t.Errorf("with a role: %d %s", status, text)
	}

	// A shell session uses a WebSocket, which the worker also forwards.
	task := strings.TrimSpace(testbed.Must(t, manager.Shoal("service", "ps", "--quiet", "--no-trunc", "web")))
	shell, _, err := websocket.Dial(t.Context(), "wss://ops.test/tasks/"+task+"/shell/connect?width=80&height=24", &websocket.DialOptions{HTTPClient: ann})
	if err != nil {
		t.Fatal(err)
	}
	if _, text, err := shell.Read(t.Context()); err != nil || len(text) == 0 {
		t.Errorf("a shell says %q, %v", text, err)
	}
	_ = shell.CloseNow()

	// Removing the user's role ends the event stream of the open page, and the next page asks the user to log
	// in again.
	removed := make(chan testbed.Result, 1)
	time.AfterFunc(time.Second, func() { removed <- manager.Shoal("swarm", "update", "--oidc-role-rm", "group=devs:admin") })
	_, events, _ := page(t, ann, "https://ops.test/", func(r *http.Request) { r.Header.Set("Accept", "text/event-stream") })
	testbed.Must(t, <-removed)
	contains(t, events, "event: end")
	if status, text, _ := page(t, ann, "https://ops.test/", html); status != http.StatusForbidden || !strings.Contains(text, "ann@example.com has no role") {
		t.Errorf("after the role was taken away: %d %s", status, text)
	}
	testbed.Must(t, manager.Shoal("swarm", "update", "--ui", ""))
	testbed.Eventually(t, patience, func() error {
		resp, err := ann.Get("https://ops.test/")
		if err == nil {
			_ = resp.Body.Close()
			return fmt.Errorf("the console is off, and answers %s", resp.Status)
		}
		return nil
	})
}
