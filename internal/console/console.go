// Package console implements shoal's web console: pages that show the cluster's state, and forms that change
// the cluster.
//
// The console is an API client, like the CLI. It gets all of its data from the API, using the permissions of
// the user who views the page, and it makes changes with the same packages as the CLI. It therefore needs no
// access control rules of its own.
package console

import (
	"crypto/rand"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/build"
)

//go:embed assets
var assets embed.FS

//go:embed pages
var pages embed.FS

// Prefix is the URL path under which the API serves the web console.
const Prefix = "/shoal/ui/"

// BaseHeader is the HTTP header with the base path under which the browser sees the web console, if that path
// differs from Prefix. The proxy that forwards requests to the console sets this header.
const BaseHeader = "Shoal-Ui-Base"

// Config holds the dependencies of the web console.
type Config struct {
	// API handles API requests with the permissions of the caller stored in the request's context.
	API   http.Handler
	Build build.Info
	Log   *zap.Logger
}

type console struct {
	api       http.Handler
	build     build.Info
	log       *zap.Logger
	templates func() (*template.Template, error) // Parsed on first use: most daemons never show a page.
	mark      marker
	assets    string // The version hash of the static assets.
	mux       *http.ServeMux
	guard     *http.CrossOriginProtection
	missed    missedFailures
	actions   map[string]action
}

// New returns the HTTP handler for all paths below Prefix. The server must authenticate the caller before it
// calls this handler.
func New(c Config) (http.Handler, error) {
	s, err := newConsole(c)
	if err != nil {
		return nil, err
	}
	s.mux.HandleFunc("GET /assets/{file}", s.asset)
	for _, a := range s.areas() {
		for pattern, page := range a.pages {
			s.mux.Handle("GET "+pattern, s.page(page))
		}
		for pattern, handler := range a.handlers {
			s.mux.Handle(pattern, handler)
		}
	}
	s.mux.HandleFunc("GET /logs/lines", s.followLogs)
	s.mux.HandleFunc("GET /tasks/{id}/shell/connect", s.connectShell)
	s.mux.HandleFunc("POST /do/{action}", s.act)
	s.mux.HandleFunc("POST /deploy", s.deploy)
	s.mux.Handle("/", s.page(page{template: "missing", title: "Not found", load: func(*visit) (any, error) { return nil, errNoPage }}))
	return http.StripPrefix(strings.TrimSuffix(Prefix, "/"), s.guard.Handler(secure(s.mux))), nil
}

// newConsole returns a console with no pages registered yet.
func newConsole(c Config) (*console, error) {
	var secret [16]byte
	if _, err := rand.Read(secret[:]); err != nil {
		return nil, err
	}
	s := &console{
		api: c.API, build: c.Build, log: c.Log.Named("console"), mark: marker(hex.EncodeToString(secret[:])),
		mux: http.NewServeMux(), guard: http.NewCrossOriginProtection(),
	}
	var err error
	if s.assets, err = hashOf(assets); err != nil {
		return nil, err
	}
	s.templates, s.actions = sync.OnceValues(s.parseTemplates), map[string]action{}
	for _, a := range s.areas() {
		maps.Copy(s.actions, a.actions)
	}
	return s, nil
}

func (s *console) parseTemplates() (*template.Template, error) {
	all := template.New("")
	for _, a := range s.areas() {
		all.Funcs(a.functions)
	}
	return all.ParseFS(pages, "pages/*.html")
}

func (s *console) executeTemplate(w io.Writer, name string, data any) error {
	all, err := s.templates()
	if err != nil {
		return err
	}
	return all.ExecuteTemplate(w, name, data)
}

// policy is the Content Security Policy. It lets a page load resources from, and send data to, only the
// console's own origin.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; form-action 'self'; base-uri 'self'; frame-ancestors 'none'"

func secure(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", policy)
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("X-Frame-Options", "DENY")
		header.Set("Referrer-Policy", "same-origin")
		header.Set("Cross-Origin-Opener-Policy", "same-origin")
		header.Set("Cross-Origin-Resource-Policy", "same-origin")
		header.Set("Cache-Control", "no-store")
		h.ServeHTTP(w, r)
	})
}

// asset serves a static file. The file can be cached because its URL contains the version of the assets.
func (s *console) asset(w http.ResponseWriter, r *http.Request) {
	name := path.Join("assets", path.Base(r.PathValue("file")))
	data, err := fs.ReadFile(assets, name)
	if errors.Is(err, fs.ErrNotExist) {
		http.NotFound(w, r)
		return
	}
	if r.URL.Query().Get("v") == s.version() {
		w.Header().Set("Cache-Control", "private, max-age="+fmt.Sprint(int((24*time.Hour).Seconds())))
	}
	http.ServeContent(w, r, name, time.Time{}, strings.NewReader(string(data)))
}

// version returns a hash that changes whenever the static assets change, so that a browser never mixes assets
// from two releases. The hash is the same on all nodes, because any node may answer a request.
func (s *console) version() string { return s.assets }

func hashOf(files fs.FS) (string, error) {
	h := sha256.New()
	err := fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, name)
		fmt.Fprintf(h, "%s %d ", name, len(data))
		h.Write(data)
		return err
	})
	return hex.EncodeToString(h.Sum(nil)[:4]), err
}
