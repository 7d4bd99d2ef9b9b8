// Package ui has the command that opens the console: the daemon's pages, on a local port, with the rights of the
// command's user.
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

	"shoal/cli/command"
	"shoal/cli/flags"
)

// Command is "shoal ui".
func Command() command.Spec {
	return command.Spec{
		Name: "ui", Usage: "Open the cluster in a browser", Arity: command.None, Run: run,
		Flags: flags.Set{
			flags.Text("listen", "", "Address to serve the pages at").WithDefault("127.0.0.1, with a free port"),
			flags.Bool("no-open", "", "Print the address only"),
		},
	}
}

// consolePath is where the daemon has the pages, and baseHeader tells it where the browser sees them.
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
		fmt.Fprintln(cli.Out, "Open this address in a browser; it works once:")
	} else {
		fmt.Fprintln(cli.Out, "Opening a browser. If none appears, use this address, which works once:")
	}
	fmt.Fprintf(cli.Out, "  %s\nCtrl-C ends it.\n", link)
	server := &http.Server{Handler: d, ReadHeaderTimeout: 10 * time.Second, ErrorLog: log.New(cli.Err, "", 0)}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// check returns an error if the daemon has no console for the user.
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
	switch response.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusNotFound:
		return errors.New("the daemon runs an older version of shoal, which has no console: upgrade it")
	}
	return fmt.Errorf("the daemon refuses the console: %s", response.Status)
}

// server lets one browser in, and forwards its requests to the daemon.
type server struct {
	hosts []string // names under which it may be asked; others may lead here by a forged DNS answer
	shown string   // host:port for the address
	key   string   // works once
	name  string   // of the cookie: browsers do not tell ports apart
	proxy http.Handler

	mu   sync.Mutex
	pass string // the browser's cookie; "" until it has come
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
		Transport: to, FlushInterval: -1, ErrorLog: log.New(nothing{}, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Path, r.Out.URL.RawPath = consolePath+strings.TrimPrefix(r.In.URL.Path, "/"), ""
			r.Out.Header.Set(baseHeader, "/")
			for _, own := range []string{"Cookie", "Authorization", "Origin", "Sec-Fetch-Site"} { // checked here
				r.Out.Header.Del(own)
			}
		},
		ModifyResponse: explain,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			w.Header().Set("Refresh", "3") // it may be starting
			http.Error(w, "The daemon does not answer; this page tries again every 3 seconds.\n\n"+err.Error(), http.StatusBadGateway)
		},
	}
	return d, nil
}

const eventStream = "text/event-stream"

// explain turns an error of the API, which is meant for programs, into text: the token may have ended.
func explain(r *http.Response) error {
	if r.StatusCode < http.StatusBadRequest || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
		return nil
	}
	defer r.Body.Close()
	var refusal struct{ Message string }
	if err := json.NewDecoder(r.Body).Decode(&refusal); err != nil {
		return fmt.Errorf("it answers %s", r.Status)
	}
	text := "The cluster refuses to show this page: " + refusal.Message + "\n\nRun \"shoal ui\" again once you have access.\n"
	contentType := "text/plain; charset=utf-8"
	// A browser hides the response to a refused event stream from the page, which would report a lost connection.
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

// nothing drops what the proxy logs: the browser gets it, too.
type nothing struct{}

func (nothing) Write(p []byte) (int, error) { return len(p), nil }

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
		http.Error(w, "This address is not that of the console: open the one that \"shoal ui\" printed.", http.StatusMisdirectedRequest)
		return
	}
	if d.authenticated(r) {
		if r.URL.Query().Has("key") {
			http.Redirect(w, r, "/", http.StatusSeeOther)
			return
		}
		if err := http.NewCrossOriginProtection().Check(asChange(r)); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		d.proxy.ServeHTTP(w, r)
		return
	}
	pass := d.login(r.URL.Query().Get("key"))
	if pass == "" {
		http.Error(w, "This address works for one browser, and once: run \"shoal ui\" again for another.", http.StatusForbidden)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: d.name, Value: pass, Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode})
	http.Redirect(w, r, "/", http.StatusSeeOther)
}

// asChange returns a request for a WebSocket as one that changes something, which other sites must not
// send: it begins as if it only read.
func asChange(r *http.Request) *http.Request {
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

// authenticated reports whether a request is of the browser that was let in.
func (d *server) authenticated(r *http.Request) bool {
	c, err := r.Cookie(d.name)
	d.mu.Lock()
	defer d.mu.Unlock()
	return err == nil && d.pass != "" && subtle.ConstantTimeCompare([]byte(c.Value), []byte(d.pass)) == 1
}

// login returns the cookie for the browser with the key; "" for others, and from the second time on.
func (d *server) login(key string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pass != "" || subtle.ConstantTimeCompare([]byte(key), []byte(d.key)) != 1 {
		return ""
	}
	d.pass = random()
	return d.pass
}

// openBrowser reports whether there is a program that opens addresses.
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
