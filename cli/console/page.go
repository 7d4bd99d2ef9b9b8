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
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"
	"go.uber.org/zap"
)

// page is a page of the console.
type page struct {
	template, title string
	// section is the entry of the navigation that it belongs to; "" for its template's name.
	section string
	load    func(*visit) (any, error)
}

// visit is a browser that looks at a page: one request, or a stream of changes.
type visit struct {
	*http.Request
	console *console
	conn    *client.Client
	path    string // the page's, relative to the console's
	kept    map[string]kept
}

// screen is what templates get.
type screen struct {
	Base, Path, Title, Section, Version, Release string
	Rights                                       rights
	LoggedIn                                     bool // and can log out
	Data                                         any
	Error                                        string
}

var errNoPage = errdefs.ErrNotFound.WithMessage("there is no such page")

// page returns the handler of a page. A browser that asks for events gets each change of it.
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
		_, _ = io.WriteString(out, strings.Replace(f.html, s.mark.seen(), f.hash(), 1)) // the browser may have left
		_ = out.Close()
	})
}

func (s *console) visit(r *http.Request) (*visit, error) {
	conn, err := client.NewClientWithOpts(client.WithHost("http://shoal"), client.WithHTTPClient(&http.Client{Transport: inProcess{s.api}}), client.WithUserAgent("shoal-ui/"+s.build.Version))
	if err != nil {
		return nil, err
	}
	return &visit{Request: r, console: s, conn: conn, path: strings.TrimPrefix(r.URL.Path, "/"), kept: map[string]kept{}}, nil
}

// render makes a page. An error of the API becomes part of it, and is also returned as problem.
func (s *console) render(v *visit, p page) (text string, status int, problem string) {
	status = http.StatusOK
	to := screen{
		Base: cmp.Or(v.Header.Get(BaseHeader), Prefix), Path: v.path, Title: strings.TrimPrefix(v.name()+" · "+p.title, " · "), Section: cmp.Or(p.section, p.template),
		Version: s.version(), Release: s.build.Version, LoggedIn: loggedIn(v.Context()),
	}
	var err error
	if to.Rights, err = v.rights(); err == nil {
		to.Data, err = p.load(v)
	}
	name := p.template
	if err != nil {
		name, status, to.Error = "error", statusOf(err), plain(err)
	}
	var out bytes.Buffer
	if err := s.templates.ExecuteTemplate(&out, name, to); err != nil {
		s.log.Error("a page cannot be shown", zap.String("path", v.path), zap.Error(err))
		return "This page cannot be shown: see the daemon's log.", http.StatusInternalServerError, ""
	}
	return out.String(), status, to.Error
}

func statusOf(err error) int {
	switch {
	case errdefs.IsNotFound(err):
		return http.StatusNotFound
	case errdefs.IsPermissionDenied(err):
		return http.StatusForbidden
	case errdefs.IsUnauthorized(err):
		return http.StatusUnauthorized
	}
	return http.StatusBadGateway
}

// plain returns the message of an error of the API without what the client puts before it.
func plain(err error) string { return strings.TrimPrefix(err.Error(), "Error response from daemon: ") }

const (
	// lookEvery is how often a page that somebody looks at is made again. Pages that take long are
	// made less often: one viewer costs a manager at most a twentieth of a core.
	lookEvery = time.Second
	lookShare = 20
	// silence is the longest time without an event: proxies cut silent connections, and a browser
	// that has left is noticed.
	silence = 15 * time.Second
)

// follow sends the fragments of a page that change, until the browser leaves or loses its rights.
func (s *console) follow(w http.ResponseWriter, v *visit, p page) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	out := compressed(w, v.Request)
	defer out.Close()
	flush := http.NewResponseController(w)
	end := func(reason string) {
		fmt.Fprintf(out, "event: end\ndata: %s\n\n", line(reason))
		_, _ = out.Flush(), flush.Flush() // the browser may have left
	}
	seen := v.URL.Query().Get("seen")
	var last *fragment
	late := false
	sent := time.Now()
	for {
		began := time.Now()
		text, status, problem := s.render(v, p)
		if why := context.Cause(v.Context()); why != nil {
			if errdefs.IsUnauthorized(why) || errdefs.IsPermissionDenied(why) { // else the daemon stops, and the browser comes back
				end(plain(why))
			}
			return
		}
		// The API refuses a removed token at once, but ends open streams only with its next check.
		if status == http.StatusUnauthorized {
			end(problem)
			return
		}
		if ill := status >= http.StatusInternalServerError; ill != late {
			late = ill
			fmt.Fprintf(out, "event: late\ndata: %s\n\n", lateText(late))
		}
		if !late { // an old page is worth more than an error
			now := s.mark.parse(text)
			changed := now.all // what the browser has is as old as its page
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
		if time.Since(sent) > silence {
			fmt.Fprint(out, ":\n\n")
			sent = time.Now()
		}
		if err := errors.Join(out.Flush(), flush.Flush()); err != nil {
			return
		}
		select {
		case <-time.After(max(lookEvery, lookShare*time.Since(began))):
		case <-v.Context().Done():
		}
	}
}

// lateText is what a page says while the cluster gives no answer; "" takes it back.
func lateText(late bool) string {
	if !late {
		return ""
	}
	return "The cluster gives no answer now, so what you see may be old. Trying again …"
}

// writeEvent sends a fragment. The one without an ID is all of the page, which the browser then loads again.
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

// output is where an answer goes, perhaps compressed.
type output interface {
	io.WriteCloser
	Flush() error
}

type uncompressed struct{ io.Writer }

func (uncompressed) Flush() error { return nil }
func (uncompressed) Close() error { return nil }

// compressed returns a writer that compresses for browsers that accept it.
func compressed(w http.ResponseWriter, r *http.Request) output {
	if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		return uncompressed{w}
	}
	w.Header().Set("Content-Encoding", "gzip")
	return gzip.NewWriter(w)
}
