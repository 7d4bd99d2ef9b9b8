package e2e

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/shoal-cluster/shoal/internal/test/chromium"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

const teamStack = `services: {admin: {image: %q, deploy: {update_config: {monitor: 1ms}, labels: {
  shoal.http: admin.team.test, shoal.http.login: "true", shoal.http.login.except: /webhook}}}}`

// appLogin takes a browser through the login of an app and of its preview, whose code is hostile.
func appLogin(t *testing.T, bed *testbed.Bed) {
	const app, preview = "https://admin.team.test", "https://pr.admin.team.test"
	manager, worker := bed.Host(0), bed.Host(1)
	testbed.Must(t, manager.Shoal("swarm", "update", "--ui", "ops.test"))
	project := testbed.NewProject(t, manager, "team")
	project.Write("compose.yaml", fmt.Sprintf(teamStack, testbed.WebV1))
	testbed.Must(t, project.Shoal("up", "--pull", "never"))
	contains(t, testbed.Must(t, project.Shoal("up", "--pull", "never", "--preview", "pr")), "It requires the login of ops.test")
	newToken := func(role, name string) string {
		return strings.TrimSpace(testbed.Must(t, manager.Shoal("token", "create", "--role", role, "--stack", "team", name)))
	}
	reader, developer := newToken("view", "rita"), newToken("deploy", "dana")

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(testbed.Must(t, manager.Shoal("http", "ca"))))
	script := func(through *testbed.Host, address, token string, want int) {
		t.Helper()
		client := browser(t, bed.Client(), through, roots, false)
		testbed.Eventually(t, patience, func() error {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
			if err != nil {
				return err
			}
			r.Header.Set("Shoal-Token", token)
			resp, err := client.Do(r)
			if err != nil {
				return err
			}
			if resp.StatusCode != want {
				err = fmt.Errorf("%s through %s: %s, want %d", address, through.Name, resp.Status, want)
			}
			return errors.Join(err, resp.Body.Close())
		})
	}
	for _, node := range bed.Hosts() {
		script(node, app+"/webhook", "", http.StatusOK)
		script(node, app, developer, http.StatusOK)
		script(node, app, reader, http.StatusForbidden)
		script(node, preview+"/webhook", "", http.StatusUnauthorized)
	}

	way := &wayIn{from: bed.Client(), to: worker}
	v := newViewerOn(t, bed.Client(), way)
	logIn := func(token string) { v.do(nil, chromium.Fill("#token", token), chromium.Click("button")) }
	evaluate := func(expression string) string {
		t.Helper()
		text, err := chromedp.Run(v.tab, chromedp.Evaluate[string](expression))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	// The console's page leaves at once, so the browser reports no finished navigation for it.
	visit := func(address string) {
		v.leave()
		evaluate(fmt.Sprintf("location = %q", address))
	}
	const headersOfApp = `(() => {
		const request = new XMLHttpRequest()
		request.open("GET", "/", false)
		request.setRequestHeader("Accept", "application/json")
		request.setRequestHeader("Shoal-User", "forged")
		request.send()
		return request.responseText + document.cookie
	})()`

	// The reader logs in at the console's domain, and gets only the preview.
	visit(preview + "/cart?item=1")
	v.sees("Log in", "ops.test")
	logIn(reader)
	v.sees("Continue to pr.admin.team.test")
	v.do(nil, chromium.Click("main a"))
	v.sees("version:")
	contains(t, evaluate("location.href"), preview+"/cart?item=1")
	if seen := evaluate(headersOfApp); !strings.Contains(seen, `"Shoal-User":"rita"`) || strings.Contains(seen, "__Host") {
		t.Errorf("the preview sees %s", seen)
	}
	visit(app)
	v.sees("You do not have access to admin.team.test")
	logIn(developer)
	v.sees("version:")
	evaluate(`String(new WebSocket("wss://admin.team.test/upgrade?own"))`)
	awaitRequest := func(path, status string) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			log := manager.Shoal("service", "logs", "--access", "team_admin").Stdout
			for line := range strings.Lines(log) {
				if strings.Contains(line, path) && slices.Contains(strings.Fields(line), status) {
					return nil
				}
			}
			return fmt.Errorf("the access log has no request for %s with the status %s:\n%s", path, status, log)
		})
	}
	awaitRequest("/upgrade?own", "101")

	// The preview's code can neither use the developer's session of the app, nor replace its cookie.
	visit(preview)
	v.sees("version:")
	evaluate(fmt.Sprintf(`
		fetch("https://admin.team.test/delete", {method: "POST", mode: "no-cors", credentials: "include"})
		new WebSocket("wss://admin.team.test/upgrade?sibling")
		document.cookie = "__Host-shoal-app-%.4x=tossed; Domain=team.test; Path=/; Secure"`, sha256.Sum256([]byte("team"))))
	awaitRequest("/delete", "403")
	awaitRequest("/upgrade?sibling", "403")

	// The session works on another node, and there without any manager. So does the token that a node has seen.
	way.switchTo(manager)
	do(t, manager.KillShoal)
	visit(app)
	v.sees("version:")
	contains(t, evaluate(headersOfApp), `"Shoal-User":"dana"`)
	script(worker, app, developer, http.StatusOK)
	do(t, startShoal(manager))

	testbed.Must(t, manager.Shoal("token", "rm", "dana"))
	script(worker, app, developer, http.StatusUnauthorized)
	way.switchTo(worker)
	visit(app)
	v.sees("Log in", "No such token")

	// A public preview has the exempt paths of its labels.
	testbed.Must(t, manager.Shoal("stack", "allow", "team--pr", "public"))
	script(worker, preview+"/webhook", "", http.StatusOK)
	script(worker, preview, "", http.StatusUnauthorized) // The service still has its own label.
}

// newViewerOn starts a browser with a proxy in the network namespace of a host. In the machine's own namespace, other tests
// add and remove interfaces, and Chromium then aborts the connections that it is setting up.
func newViewerOn(t *testing.T, h *testbed.Host, proxy http.Handler) *viewer {
	t.Helper()
	testenv.Need(t, testenv.Programs("nsenter"))
	var namespace *os.File
	err := h.OnNetwork(func() (err error) {
		namespace, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = namespace.Close() })
	program := filepath.Join(t.TempDir(), "chromium")
	script := fmt.Appendf(nil, "#!/bin/sh\nexec nsenter --net=/proc/%d/fd/%d chromium \"$@\"\n", os.Getpid(), namespace.Fd())
	listener, err := h.Listen("tcp", "127.0.0.1:0")
	if err = errors.Join(err, os.WriteFile(program, script, 0o755)); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: proxy}
	go func() { _ = server.Serve(listener) }() // Serve fails when the server is closed.
	t.Cleanup(func() { _ = server.Close() })
	return newViewer(t, chromedp.ExecPath(program), chromedp.ProxyServer("http://"+listener.Addr().String()), chromedp.IgnoreCertErrors)
}

// wayIn is the HTTPS proxy of a browser. It resolves the domains below .test to one node, and refuses all others.
type wayIn struct {
	from *testbed.Host

	mu   sync.Mutex
	to   *testbed.Host
	open []net.Conn
}

// switchTo makes the browser connect again, to another node.
func (w *wayIn) switchTo(node *testbed.Host) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, conn := range w.open {
		_ = conn.Close()
	}
	w.to, w.open = node, nil
}

func (w *wayIn) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodConnect || !strings.HasSuffix(r.Host, ".test:443") {
		http.Error(out, "only the domains of the test are reachable", http.StatusForbidden)
		return
	}
	browser, node, err := w.connect(out, r)
	if err != nil {
		http.Error(out, err.Error(), http.StatusBadGateway)
		return
	}
	_, _ = io.WriteString(browser, "HTTP/1.1 200 OK\r\n\r\n")
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go relay(node, browser)
	relay(browser, node)
}

func (w *wayIn) connect(out http.ResponseWriter, r *http.Request) (browser, node net.Conn, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if node, err = w.from.Dial(r.Context(), "tcp", w.to.IP.String()+":443"); err != nil {
		return nil, nil, err
	}
	if browser, _, err = http.NewResponseController(out).Hijack(); err != nil {
		return nil, nil, errors.Join(err, node.Close())
	}
	w.open = append(w.open, browser)
	return browser, node, nil
}
