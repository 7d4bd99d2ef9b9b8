// Package webapp is the service that tests and demonstrations run: a web server
// that reports its identity and the client's address, and that misbehaves on
// request.
package webapp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Report describes a task and the request that it received.
type Report struct {
	Task     string            `json:"task"`
	Hostname string            `json:"hostname"`
	Version  string            `json:"version"`
	Client   string            `json:"client"` // the client's address and port, as seen by the task's socket
	Local    string            `json:"local"`  // the task's own address and port
	Method   string            `json:"method,omitempty"`
	Path     string            `json:"path,omitempty"`
	Headers  map[string]string `json:"headers,omitempty"`
	Env      map[string]string `json:"env,omitempty"`
	Body     string            `json:"body,omitempty"` // UDP only: the datagram's content
	// Heard lists the contents of the most recent datagrams, oldest first. It is only set in the response to /heard.
	Heard []string `json:"heard,omitempty"`
}

// ClientIP returns Client without the port.
func (r Report) ClientIP() string {
	host, _, err := net.SplitHostPort(r.Client)
	if err != nil {
		return r.Client
	}
	return host
}

// Text returns the report as plain text.
func (r Report) Text() string {
	return fmt.Sprintf("task:    %s\nversion: %s\nclient:  %s\nlocal:   %s\n", r.Task, r.Version, r.Client, r.Local)
}

// App is one instance of the server.
type App struct {
	cfg  Config
	sick atomic.Bool

	mu    sync.Mutex
	heard []string

	born time.Time
	exit func(code int)
}

// New returns a server; exit is called to simulate a crash.
func New(cfg Config, exit func(code int)) *App {
	a := &App{cfg: cfg, born: time.Now(), exit: exit}
	a.sick.Store(cfg.Sick)
	return a
}

// Handler serves
//
//	/                 a Report, as text, or as JSON if Accept requests it
//	/slow?ms=N        the same, after N milliseconds
//	/heard            the same, with the last datagrams; JSON only
//	/bytes?n=N        N bytes
//	/stream?ms=N      a line every N milliseconds until the client disconnects
//	/health           200 or 503; /health/fail and /health/ok change it
//	/crash?code=N     exits at once
func (a *App) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", a.report)
	mux.HandleFunc("/slow", a.slow)
	mux.HandleFunc("/bytes", a.bytes)
	mux.HandleFunc("/page", page)
	mux.HandleFunc("/upgrade", upgrade)
	mux.HandleFunc("/stream", a.stream)
	mux.HandleFunc("/health", a.health)
	mux.HandleFunc("/health/fail", func(w http.ResponseWriter, r *http.Request) { a.sick.Store(true); a.report(w, r) })
	mux.HandleFunc("/health/ok", func(w http.ResponseWriter, r *http.Request) { a.sick.Store(false); a.report(w, r) })
	mux.HandleFunc("/crash", func(_ http.ResponseWriter, r *http.Request) { a.exit(number(r, "code", 1)) })
	return mux
}

func (a *App) report(w http.ResponseWriter, r *http.Request) {
	if !pause(r.Context(), a.cfg.Slow) {
		return
	}
	if a.cfg.Status != 0 {
		w.WriteHeader(a.cfg.Status)
		return
	}
	rep := a.identity()
	rep.Client, rep.Method, rep.Path = r.RemoteAddr, r.Method, r.URL.RequestURI()
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		rep.Local = local.String()
	}
	w.Header().Set("X-Task", rep.Task)
	w.Header().Set("X-Version", rep.Version)
	if !strings.Contains(r.Header.Get("Accept"), "json") {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = fmt.Fprint(w, rep.Text())
		return
	}
	rep.Headers = make(map[string]string, len(r.Header))
	for k, v := range r.Header {
		rep.Headers[k] = strings.Join(v, ", ")
	}
	rep.Env = environment()
	if r.URL.Path == "/heard" {
		rep.Heard = a.said()
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(rep)
}

func (a *App) slow(w http.ResponseWriter, r *http.Request) {
	if pause(r.Context(), time.Duration(number(r, "ms", 1000))*time.Millisecond) {
		a.report(w, r)
	}
}

// bytes sends n bytes, to measure throughput.
func (a *App) bytes(w http.ResponseWriter, r *http.Request) {
	left := number(r, "n", 1<<20)
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.Itoa(max(left, 0)))
	chunk := make([]byte, min(max(left, 0), 64<<10))
	for left > 0 {
		n, err := w.Write(chunk[:min(left, len(chunk))])
		if err != nil {
			return
		}
		left -= n
	}
}

// stream sends lines on one connection, so that a test notices at once when it
// breaks.
func (a *App) stream(w http.ResponseWriter, r *http.Request) {
	every := time.Duration(number(r, "ms", 100)) * time.Millisecond
	out := http.NewResponseController(w)
	for i := 1; ; i++ {
		if _, err := fmt.Fprintf(w, "%d %s\n", i, a.cfg.Task); err != nil {
			return
		}
		if err := out.Flush(); err != nil {
			return
		}
		if !pause(r.Context(), every) {
			return
		}
	}
}

func (a *App) health(w http.ResponseWriter, _ *http.Request) {
	if a.sick.Load() || time.Since(a.born) < a.cfg.HealthyAfter {
		http.Error(w, "unhealthy", http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// EchoUDP answers every datagram with a report that contains it, until the
// socket is closed.
func (a *App) EchoUDP(conn net.PacketConn) error {
	buf := make([]byte, 64<<10)
	for {
		n, from, err := conn.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read datagram: %w", err)
		}
		rep := a.identity()
		rep.Client, rep.Local, rep.Body = from.String(), conn.LocalAddr().String(), string(buf[:n])
		a.hear(rep.Body)
		answer, err := json.Marshal(rep)
		if err != nil {
			return fmt.Errorf("encode report: %w", err)
		}
		// Errors are ignored: the sender may have closed its socket.
		_, _ = conn.WriteTo(answer, from)
	}
}

// remembered is how many datagrams are kept for /heard.
const remembered = 100

func (a *App) hear(text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.heard = append(a.heard[max(0, len(a.heard)-remembered+1):], text)
}

func (a *App) said() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.heard)
}

func (a *App) identity() Report {
	return Report{Task: a.cfg.Task, Hostname: a.cfg.Hostname, Version: a.cfg.Version}
}

func environment() map[string]string {
	env := make(map[string]string)
	for _, kv := range os.Environ() {
		k, v, _ := strings.Cut(kv, "=")
		env[k] = v
	}
	return env
}

func number(r *http.Request, key string, otherwise int) int {
	if n, err := strconv.Atoi(r.URL.Query().Get(key)); err == nil {
		return n
	}
	return otherwise
}

// pause waits for d, and reports whether ctx is still active afterwards.
func pause(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
