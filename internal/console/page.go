package console

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	dockerclient "github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/inprocess"
)

// page defines a page of the web console.
type page struct {
	template, title string
	// section is the navigation entry that the page belongs to. If it is empty, the template name is used.
	section string
	load    func(*visit) (any, error)
	static  bool // static turns live updates off, for pages that consist of forms.
}

// visit represents a browser viewing a page, either as a single request or as a stream of live updates.
type visit struct {
	*http.Request
	console *console
	conn    *dockerclient.Client
	cluster *client.Client
	path    string // path is the page's URL path, relative to the console's base path.
	kept    map[string]cachedResponse
	// isStale is set when a manager without a quorum has answered from its own copy of the state.
	isStale *atomic.Bool
}

// pageTemplateData is the data passed to the page templates.
type pageTemplateData struct {
	Base, Path, Title, Section, Version, Release string
	Rights                                       rights
	// LoggedIn is true if the user logged in through the browser and can therefore log out.
	LoggedIn bool
	// Static is true if the page gets no live updates, and Back is the page that submitted a form to this page.
	Static bool
	Back   string
	Data   any
	Error  string
	Missed []missedFailure
	// IsStale is true if the page shows the state of a manager without a quorum.
	IsStale bool
}

// statusReporter is the data of a page that shows an error beside its usual content, such as a refused form.
type statusReporter interface{ httpStatus() int }

var errNoPage = errdefs.ErrNotFound.WithMessage("page not found")

// page returns the HTTP handler for a page. A browser that requests server-sent events receives live updates
// of the page.
func (s *console) page(p page) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v, err := s.visit(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		defer v.conn.Close()
		if strings.Contains(r.Header.Get("Accept"), "text/event-stream") {
			s.follow(w, v, p)
			return
		}
		text, status, _ := s.render(v, p)
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		out := compressed(w, r)
		w.WriteHeader(status)
		f := s.mark.parse(text)
		// The error is ignored because the browser may have disconnected.
		_, _ = io.WriteString(out, strings.Replace(f.html, s.mark.seen(), f.hash(), 1))
		_ = out.Close()
	})
}

func (s *console) visit(r *http.Request) (*visit, error) {
	const address = "http://shoal"
	var transport http.RoundTripper = inprocess.Transport{Handler: s.api}
	isStale := new(atomic.Bool)
	if r.Method == http.MethodGet { // Actions and their plans are POST requests, and must not rely on old state.
		transport = client.AllowStale(transport, func() { isStale.Store(true) })
	}
	conn, err := dockerclient.NewClientWithOpts(
		dockerclient.WithHost(address),
		dockerclient.WithHTTPClient(&http.Client{Transport: transport}),
		dockerclient.WithUserAgent("shoal-ui/"+s.build.Version),
	)
	if err != nil {
		return nil, err
	}
	return &visit{
		Request: r, console: s, conn: conn, cluster: client.New(address, transport),
		path: strings.TrimPrefix(r.URL.Path, "/"), kept: map[string]cachedResponse{}, isStale: isStale,
	}, nil
}

// render renders a page. If the API returns an error, the error is shown on the page and is also returned as problem.
func (s *console) render(v *visit, p page) (text string, status int, problem string) {
	status = http.StatusOK
	to := pageTemplateData{
		Base: cmp.Or(
			v.Header.Get(BaseHeader),
			Prefix,
		), Path: v.path, Title: strings.TrimPrefix(v.name()+" · "+p.title, " · "), Section: cmp.Or(p.section, p.template),
		Version: s.version(), Release: s.build.Version, LoggedIn: loggedIn(v.Context()), Static: p.static,
	}
	if v.Method == http.MethodPost {
		to.Static, to.Back = true, backOf(v.Request)
	}
	if v.isStale.Swap(false) {
		delete(v.kept, "rights") // Every page needs the rights, so this request shows whether the quorum is back.
	}
	var err error
	if to.Rights, err = v.rights(); err == nil {
		to.Data, err = p.load(v)
		to.Missed = s.missed.of(to.Rights.ID)
	}
	to.IsStale = v.isStale.Load()
	name := p.template
	if err != nil {
		name, status, to.Error = "error", statusOf(err), plain(err)
	} else if data, ok := to.Data.(statusReporter); ok {
		status = data.httpStatus()
	}
	var out bytes.Buffer
	if err := s.executeTemplate(&out, name, to); err != nil {
		s.log.Error("failed to render a console page", zap.String("path", v.path), zap.Error(err))
		return "This page could not be rendered. See the daemon's log for details.", http.StatusInternalServerError, ""
	}
	return out.String(), status, to.Error
}

func statusOf(err error) int {
	switch {
	case errdefs.IsNotFound(err):
		return http.StatusNotFound
	case errdefs.IsPermissionDenied(err):
		return http.StatusForbidden
	case errdefs.IsConflict(err):
		return http.StatusConflict
	case errdefs.IsInvalidArgument(err):
		return http.StatusBadRequest
	case errdefs.IsUnauthorized(err):
		return http.StatusUnauthorized
	}
	return http.StatusBadGateway
}

// plain returns the message of an API error without the prefix that the Docker client adds.
func plain(err error) string { return strings.TrimPrefix(err.Error(), "Error response from daemon: ") }

const (
	// rerenderInterval is how often an open page is rendered again. Slow pages are rendered less often, so that one
	// viewer uses at most a twentieth of a CPU core on a manager.
	rerenderInterval   = time.Second
	rerenderCostFactor = 20
	// eventKeepaliveInterval is the longest interval without an event before a keepalive is sent. Keepalives stop proxies
	// from closing idle connections and reveal browsers that have disconnected.
	eventKeepaliveInterval = 15 * time.Second
)

// follow streams the changed fragments of a page until the browser disconnects or the user loses permission.
func (s *console) follow(w http.ResponseWriter, v *visit, p page) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	out := compressed(w, v.Request)
	defer out.Close()
	flush := http.NewResponseController(w)
	end := func(reason string) {
		fmt.Fprintf(out, "event: end\ndata: %s\n\n", line(reason))
		_, _ = out.Flush(), flush.Flush() // Errors are ignored because the browser may have disconnected.
	}
	seen := v.URL.Query().Get("seen")
	var last *fragment
	late := false
	sent := time.Now()
	for {
		began, wasStale := time.Now(), v.isStale.Load()
		text, status, problem := s.render(v, p)
		if v.isStale.Load() != wasStale {
			began = time.Now() // The wait for a leader has cost no CPU time, and must not delay the next rendering.
		}
		if why := context.Cause(v.Context()); why != nil {
			// Any other cause means that the daemon is stopping, and the browser will reconnect.
			if errdefs.IsUnauthorized(why) || errdefs.IsPermissionDenied(why) {
				end(plain(why))
			}
			return
		}
		// The API rejects new requests with a removed token immediately, but closes open streams only at its
		// next periodic check.
		if status == http.StatusUnauthorized {
			end(problem)
			return
		}
		if ill := status >= http.StatusInternalServerError; ill != late {
			late = ill
			fmt.Fprintf(out, "event: late\ndata: %s\n\n", staleWarning(late))
		}
		if !late { // During a server error, keep showing the stale page, which is more useful than an error message.
			now := s.mark.parse(text)
			changed := now.all // By default, the first update sends all fragments, because the browser's copy dates from the page load.
			if last != nil {
				changed = now.changed(last)
			} else if now.hash() == seen {
				changed = nil
			}
			for _, f := range changed {
				writeEvent(out, f)
				sent = time.Now()
			}
			last = now
		}
		if time.Since(sent) > eventKeepaliveInterval {
			fmt.Fprint(out, ":\n\n")
			sent = time.Now()
		}
		if err := errors.Join(out.Flush(), flush.Flush()); err != nil {
			return
		}
		select {
		case <-time.After(max(rerenderInterval, rerenderCostFactor*time.Since(began))):
		case <-v.Context().Done():
		}
	}
}

// staleWarning returns the warning that a page shows while the cluster is not responding. An empty string clears
// the warning.
func staleWarning(late bool) string {
	if !late {
		return ""
	}
	return "The cluster is not responding, so this page may be out of date. Trying again …"
}

// writeEvent sends a page fragment as a server-sent event. The fragment without an ID is the whole page, and
// makes the browser reload the page.
func writeEvent(w io.Writer, f *fragment) {
	event := struct {
		ID   string `json:"id"`
		HTML string `json:"html,omitempty"`
	}{ID: f.id}
	if f.id != "" {
		event.HTML = f.html
	}
	data, err := json.Marshal(event)
	if err == nil {
		fmt.Fprintf(w, "data: %s\n\n", data)
	}
}

func line(text string) string { return strings.Join(strings.Fields(text), " ") }

// output is a writer for an HTTP response body, which may be compressed.
type output interface {
	io.WriteCloser
	Flush() error
}

type uncompressed struct{ io.Writer }

func (uncompressed) Flush() error { return nil }
func (uncompressed) Close() error { return nil }

// compressed returns a writer that compresses the response with gzip if the browser accepts gzip.
func compressed(w http.ResponseWriter, r *http.Request) output {
	if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		return uncompressed{w}
	}
	w.Header().Set("Content-Encoding", "gzip")
	return gzip.NewWriter(w)
}
