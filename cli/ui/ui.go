// Package ui has the command that opens the web console. The command serves the daemon's web pages on a local
// port, with the permissions of the user who runs it.
package ui

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
)

// Command returns the "shoal ui" command.
func Command() command.Spec {
	return command.Spec{
		Name: "ui", Usage: "Open the cluster's web console in a browser", Arity: command.None, Run: run,
		Flags: flags.Set{
			flags.Text("listen", "", "Address (HOST:PORT) to serve the web console on").WithDefault("127.0.0.1, with a free port"),
			flags.Bool("no-open", "", "Print the URL without opening a browser"),
		},
		Examples: uiExamples,
	}
}

// consolePath is the path at which the daemon serves the web console. baseHeader tells the daemon the base
// path that the browser uses for the console.
const (
	consolePath = "/shoal/ui/"
	baseHeader  = "Shoal-Ui-Base"
)

func run(ctx context.Context, cli *command.CLI, in command.Input) error {
	address := in.Text("listen")
	if address == "" {
		address = "127.0.0.1:0"
	}
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("--listen %s: must be HOST:PORT, such as 127.0.0.1:8090", address)
	}
	to, err := cli.Transport(ctx)
	if err != nil {
		return err
	}
	if err := check(ctx, to); err != nil {
		return err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	d, err := newServer(name, l.Addr().String(), to)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	link := "http://" + d.shown + "/?key=" + d.key
	if in.Bool("no-open") || !openBrowser(ctx, link) {
		fmt.Fprintln(cli.Out, "Open this URL in a browser; it works only once:")
	} else {
		fmt.Fprintln(cli.Out, "Opening a browser. If no browser appears, use this URL, which works only once:")
	}
	fmt.Fprintf(cli.Out, "  %s\nPress Ctrl-C to stop the web console.\n", link)
	server := &http.Server{Handler: d, ReadHeaderTimeout: 10 * time.Second, ErrorLog: log.New(cli.Err, "", 0)}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// check returns an error if the daemon has no web console, or if the user may not access it.
func check(ctx context.Context, to http.RoundTripper) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://shoal"+consolePath+"assets/icon.svg", nil)
	if err != nil {
		return err
	}
	response, err := to.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return nil
	}
	return fmt.Errorf("the daemon refused access to the web console: %s", response.Status)
}

// server authenticates a single browser and forwards that browser's requests to the daemon.
type server struct {
	hosts []string // allowed hostnames; any other name could be a DNS rebinding attack
	shown string   // host:port in the printed URL
	key   string   // one-time login key
	name  string   // cookie name; includes the port, because browsers share cookies between ports
	proxy http.Handler

	mu   sync.Mutex
	pass string // value of the browser's session cookie; "" until the browser has logged in
}

func newServer(name, address string, to http.RoundTripper) (*server, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	if name != "" && net.ParseIP(name) == nil {
		host = name
	}
	d := &server{hosts: []string{"localhost", host}, shown: net.JoinHostPort(host, port), key: random(), name: "shoal-ui-" + port}
	d.proxy = &httputil.ReverseProxy{
		Transport: to, FlushInterval: -1, ErrorLog: log.New(discardWriter{}, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Path, r.Out.URL.RawPath = consolePath+strings.TrimPrefix(r.In.URL.Path, "/"), ""
			r.Out.Header.Set(baseHeader, "/")
			// this proxy handles these headers, so do not forward them
			for _, own := range []string{"Cookie", "Authorization", "Origin", "Sec-Fetch-Site"} {
				r.Out.Header.Del(own)
			}
		},
		ModifyResponse: explain,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			w.Header().Set("Refresh", "3") // the daemon may still be starting
			http.Error(w, "The daemon is not responding; this page tries again every 3 seconds.\n\n"+err.Error(), http.StatusBadGateway)
		},
	}
	return d, nil
}

const eventStream = "text/event-stream"

// explain converts a JSON error from the API, such as for an expired token, into plain text for the browser.
func explain(r *http.Response) error {
	if r.StatusCode < http.StatusBadRequest || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
		return nil
	}
	defer r.Body.Close()
	var refusal struct{ Message string }
	if err := json.NewDecoder(r.Body).Decode(&refusal); err != nil {
		return fmt.Errorf("the daemon responded with %s", r.Status)
	}
	text := "The cluster refuses to show this page: " + refusal.Message + "\n\nRun \"shoal ui\" again once you have access.\n"
	contentType := "text/plain; charset=utf-8"
	// If an event stream request is refused, the browser hides the response from the page, which would then
	// report a lost connection. Send the refusal as an event instead.
	isRefused := r.StatusCode == http.StatusUnauthorized || r.StatusCode == http.StatusForbidden
	if isRefused && strings.Contains(r.Request.Header.Get("Accept"), eventStream) {
		r.StatusCode = http.StatusOK
		contentType = eventStream
		text = "event: end\ndata: " + strings.Join(strings.Fields(refusal.Message), " ") + "\n\n"
	}
	r.Body, r.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Content-Length", strconv.Itoa(len(text)))
	return nil
}

// discardWriter discards the proxy's log output, because the same errors are sent to the browser.
type discardWriter struct{}

func (discardWriter) Write(p []byte) (int, error) { return len(p), nil }

func random() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// ServeHTTP implements http.Handler.
func (d *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if !d.hasName(host) {
		http.Error(w, "The web console is not served under this hostname: open the URL that \"shoal ui\" printed.", http.StatusMisdirectedRequest)
		return
	}
	if d.authenticated(r) {
		if r.URL.Query().Has("key") {
			http.Redirect(w, r, "/", http.StatusSeeOther)
			return
		}
		if err := http.NewCrossOriginProtection().Check(upgradeAsPost(r)); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		d.proxy.ServeHTTP(w, r)
		return
	}
	pass := d.login(r.URL.Query().Get("key"))
	if pass == "" {
		http.Error(w, "This URL works only once, and only for one browser: run \"shoal ui\" again to get a new URL.", http.StatusForbidden)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: d.name, Value: pass, Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

// upgradeAsPost turns a WebSocket upgrade request into a POST request for the cross-origin check. A WebSocket
// starts with a GET request, which the check would allow from other sites, although a WebSocket can change
// state.
func upgradeAsPost(r *http.Request) *http.Request {
	if r.Header.Get("Upgrade") == "" {
		return r
	}
	changed := r.WithContext(r.Context())
	changed.Method = http.MethodPost
	return changed
}

func (d *server) hasName(host string) bool {
	if net.ParseIP(strings.Trim(host, "[]")) != nil {
		return true
	}
	for _, h := range d.hosts {
		if strings.EqualFold(h, host) {
			return true
		}
	}
	return false
}

// authenticated reports whether a request comes from the browser that logged in.
func (d *server) authenticated(r *http.Request) bool {
	c, err := r.Cookie(d.name)
	d.mu.Lock()
	defer d.mu.Unlock()
	return err == nil && d.pass != "" && subtle.ConstantTimeCompare([]byte(c.Value), []byte(d.pass)) == 1
}

// login exchanges the one-time key for a session cookie value. It returns "" if the key is wrong or has
// already been used.
func (d *server) login(key string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pass != "" || subtle.ConstantTimeCompare([]byte(key), []byte(d.key)) != 1 {
		return ""
	}
	d.pass = random()
	return d.pass
}

// openBrowser tries to open link in a browser, and reports whether it could start a program to do so.
func openBrowser(ctx context.Context, link string) bool {
	if _, err := url.Parse(link); err != nil {
		return false
	}
	args := []string{"xdg-open", link}
	switch runtime.GOOS {
	case "darwin":
		args = []string{"open", link}
	case "windows":
		args = []string{"rundll32", "url.dll,FileProtocolHandler", link}
	default:
		if command.Env("DISPLAY", "") == "" && command.Env("WAYLAND_DISPLAY", "") == "" {
			return false
		}
	}
	return exec.CommandContext(ctx, args[0], args[1:]...).Start() == nil
}
