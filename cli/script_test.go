package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	clusterapi "github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/internal/test/mockleader"
)

// The scripts in testdata/*.txt run the real CLI as a separate process against a mock daemon, which reads its
// API responses from files.

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"shoal": func() {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		os.Exit(App{Build: build.Info{Version: "1.2.3", Commit: "0123456", Time: "2026-01-02T03:04:05Z"}, Daemon: miniDaemon}.Run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr))
	}})
}

// scripts returns the files of the scripts. With -short, it leaves out the scripts that start many processes.
func scripts(t *testing.T) []string {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	if !testing.Short() {
		return files
	}
	return slices.DeleteFunc(files, func(file string) bool {
		script, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(script), "exec shoal") > 5
	})
}

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Files: scripts(t),
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// The expand script command substitutes environment variables in the given files.
			"expand": func(ts *testscript.TestScript, _ bool, files []string) {
				for _, file := range files {
					ts.Check(os.WriteFile(ts.MkAbs(file), []byte(os.Expand(ts.ReadFile(file), ts.Getenv)), 0o600))
				}
			},
		},
		Setup: func(env *testscript.Env) error {
			// A socket's path is limited to 108 bytes, and the script's directory may be longer.
			dir, err := os.MkdirTemp("", "shoal")
			if err != nil {
				return err
			}
			env.Defer(func() { _ = os.RemoveAll(dir) })
			env.Setenv("SOCKDIR", dir)
			env.Setenv("SHOAL_HOST", "unix://"+filepath.Join(dir, "api.sock"))
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("GOGC", "600") // In the real program, internal/startup delays the first collection like this.
			stop, err := serveFiles(filepath.Join(dir, "api.sock"), env.WorkDir)
			if err != nil {
				return err
			}
			env.Defer(stop)
			return nil
		},
	})
}

// serveFiles starts a mock API that reads its responses from a test script's files. For example, the response
// to GET /services/web is the file api/GET/services/web.
//
// If api/GET/services/web.3 exists, it is the response to the third such request, and to later requests until
// a file with a higher number applies. If a script needs both a list and its entries, the response to GET
// /services goes in api/GET/services/list. A first line such as "HTTP 409" sets the status code. A missing
// file results in a 404. The file api/manager-of has the ID of the cluster that a ping reports.
//
// Every request other than a GET is logged to the file "requests", or to the file "history" if the request
// records a stack release.
func serveFiles(socket, dir string) (stop func(), err error) {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	api := &fileAPI{dir: dir, asked: map[string]int{}}
	server := &http.Server{Handler: mockleader.WithDeployments(api)}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	return func() {
		_ = server.Close()
		<-ended
	}, nil
}

type fileAPI struct {
	dir   string
	mu    sync.Mutex
	asked map[string]int
}

var versionPrefix = regexp.MustCompile(`^/v1\.\d+`)

func (a *fileAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	w.Header().Set("Api-Version", "1.50")
	w.Header().Set("Ostype", "linux")
	path := versionPrefix.ReplaceAllString(r.URL.Path, "")
	if path == "/_ping" {
		if id, err := os.ReadFile(filepath.Join(a.dir, "api", "manager-of")); err == nil {
			w.Header().Set(clusterapi.ManagerOfHeader, strings.TrimSpace(string(id)))
		}
		return
	}
	if r.Header.Get("Content-Type") == endpoint.MediaBuild { // The body of a build does not end before the response.
		_ = http.NewResponseController(w).EnableFullDuplex()
		r = r.Clone(r.Context())
		r.Body = http.NoBody
	}
	if err := a.record(r, path); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	status, body := a.answer(r.Method, path)
	if status >= 400 && !json.Valid(body) {
		body, _ = json.Marshal(map[string]string{"message": strings.TrimSpace(string(body))})
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(body)
}

func (a *fileAPI) answer(method, path string) (int, []byte) {
	file := filepath.Join(a.dir, "api", method, filepath.FromSlash(path))
	a.asked[method+path]++
	for n := a.asked[method+path]; n > 0; n-- {
		if data, err := os.ReadFile(file + "." + strconv.Itoa(n)); err == nil {
			return withStatus(data)
		}
	}
	for _, name := range []string{file, filepath.Join(file, "list")} {
		if data, err := os.ReadFile(name); err == nil {
			return withStatus(data)
		}
	}
	for pattern, body := range defaultAnswers {
		if matches, _ := filepath.Match(pattern, method+" "+path); matches {
			return http.StatusOK, []byte(body)
		}
	}
	parts := strings.Split(strings.Trim(path, "/"), "/")
	return http.StatusNotFound, []byte(fmt.Sprintf("%s %s not found", strings.TrimSuffix(parts[0], "s"), parts[len(parts)-1]))
}

func withStatus(data []byte) (int, []byte) {
	line, rest, ok := strings.Cut(string(data), "\n")
	if code, err := strconv.Atoi(strings.TrimPrefix(line, "HTTP ")); ok && err == nil && strings.HasPrefix(line, "HTTP ") {
		return code, []byte(rest)
	}
	return http.StatusOK, data
}

func (a *fileAPI) record(r *http.Request, path string) error {
	// These requests are read-only, so they are not logged.
	if r.Method == http.MethodGet && !strings.HasPrefix(path, "/distribution") || path == "/shoal/preview" {
		return nil
	}
	log := "requests"
	// This request changes only the stack's release history.
	if strings.HasPrefix(path, "/shoal/stacks/") && (strings.HasSuffix(path, "/releases") || strings.HasSuffix(path, "/announcements")) {
		log = "history"
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	query := ""
	if len(r.URL.RawQuery) > 0 {
		query = "?" + r.URL.RawQuery
	}
	file, err := os.OpenFile(filepath.Join(a.dir, log), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	auth := ""
	if header := r.Header.Get("X-Registry-Auth"); header != "" {
		auth = " auth=" + header
	}
	if header := r.Header.Get("Shoal-If-Index"); header != "" {
		auth += " if=" + header
	}
	_, err = fmt.Fprintf(file, "%s %s%s%s %s\n", r.Method, path, query, auth, strings.TrimSpace(string(body)))
	return err
}

// miniDaemon mocks the real daemon: it prints its configuration and serves the API from files.
func miniDaemon(ctx context.Context, c DaemonConfig) error {
	fmt.Printf("daemon %+v\n", c)
	if c.LogLevel == "error" {
		return errors.New("told to fail")
	}
	if c.LogLevel == "debug" {
		return nil
	}
	stop, err := serveFiles(c.Socket, c.DataDir)
	if err != nil {
		return err
	}
	defer stop()
	if err := os.WriteFile(filepath.Join(c.DataDir, "pid"), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// defaultAnswers has the responses to the requests of every deployment, for scripts that have no file for them. The keys
// are patterns for filepath.Match.
var defaultAnswers = map[string]string{
	"GET /shoal/stacks/*/down":           "[]",
	"POST /shoal/stacks/*/announcements": "{}",
	"GET /shoal/stacks/*/deployments":    "[]",
	"GET /shoal/stacks/*/inputs":         "{}",
	"GET /shoal/volumes":                 "[]",
}
