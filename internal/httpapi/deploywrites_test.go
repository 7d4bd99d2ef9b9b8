package httpapi

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"

	shoalcli "github.com/shoal-cluster/shoal/cli"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

var updateWrites = flag.Bool("update-writes", false, "record the requests of deployments in testdata/deploywrites.txt")

// write is a request that may change the cluster.
type write struct{ method, path, query, body string }

// writeRecorder serves the API on its own socket, and records the requests that may change the cluster.
type writeRecorder struct {
	socket string

	mu     sync.Mutex
	writes []write
}

var apiVersionPrefix = regexp.MustCompile(`^/v1\.\d+`)

// recordWrites starts a cluster that runs deployments, and a writeRecorder. Both stop when the test ends.
func recordWrites(t *testing.T) (*harness, *writeRecorder) {
	t.Helper()
	// The engine has no networks of its own, and no images.
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch apiVersionPrefix.ReplaceAllString(r.URL.Path, "") {
		case "/networks":
			fmt.Fprint(w, "[]")
		case "/info", "/_ping":
			fmt.Fprint(w, "{}")
		default:
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"message":"not found"}`)
		}
	}))
	t.Cleanup(engine.Close)
	h := newHarness(t, "tcp://"+engine.Listener.Addr().String())
	h.found()
	return h, h.startRecording()
}

// startRecording runs deployments, and serves the API on the socket of the returned recorder, too.
func (h *harness) startRecording() *writeRecorder {
	t := h.t
	recorder := &writeRecorder{socket: h.socket + "2"}
	h.runner = runDeployments(t, h.node, h.handler, recorder)
	h.serveAt(recorder.socket, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		recorder.record(r)
		h.handler.ServeHTTP(w, r)
	}))
	return recorder
}

// serveAt serves a handler on a socket until the test ends.
func (h *harness) serveAt(socket string, handler http.Handler) {
	t := h.t
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { _ = Serve(ctx, listener, handler, zap.NewNop()) })
	t.Cleanup(func() {
		cancel()
		serving.Wait()
	})
}

func (w *writeRecorder) record(r *http.Request) {
	dryRun := strings.HasSuffix(r.URL.Path, "/preview") || r.URL.Query().Has("dryRun")
	if r.Method == http.MethodGet || r.Method == http.MethodHead || dryRun {
		return
	}
	var body []byte
	// The body of a submission is left out, because the leader's steps show what it contains.
	// The body of a one-off command does not end before the response.
	if r.Body != nil && !strings.HasSuffix(r.URL.Path, "/deployments") && r.Header.Get("Content-Type") != endpoint.MediaExec {
		body, _ = io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	// How often a client continues a removal depends on when the tasks exit.
	if strings.HasSuffix(r.URL.Path, "/remove") && bytes.Contains(body, []byte(`"Phase"`)) {
		return
	}
	path := apiVersionPrefix.ReplaceAllString(r.URL.Path, "")
	query := strings.ReplaceAll(r.URL.RawQuery, "=true", "=1") // The API reads both the same way.
	w.add(write{r.Method, path, query, strings.TrimSpace(string(body))})
}

func (w *writeRecorder) add(step write) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes = append(w.writes, step)
}

// take returns the writes since the last call.
func (w *writeRecorder) take() []write {
	w.mu.Lock()
	defer w.mu.Unlock()
	writes := w.writes
	w.writes = nil
	return writes
}

const recordedStack = `
services:
  app:
    image: app:${TAG:-1}
    networks: [back]
    secrets: [key]
    configs: [site]
    depends_on: [db]
    deploy: {update_config: {monitor: 1ms}}
  db:
    image: db:1
    networks: [back]
    ports: ["8080:80"]
    deploy: {update_config: {monitor: 1ms}}
networks:
  back: {}
secrets:
  key: {file: key.txt}
configs:
  site: {file: site.txt}
`

// TestDeploymentWrites checks that deployments make the recorded writes in the recorded order, and print the recorded output.
func TestDeploymentWrites(t *testing.T) {
	golden, err := filepath.Abs("testdata/deploywrites.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, recorder := recordWrites(t)
	t.Chdir(t.TempDir())
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv("DOCKER_HOST", noEngine)

	const deploy = "stack deploy --quiet --resolve-image never -c stack.yml"
	const quick = `deploy: {update_config: {monitor: 1ms}}`
	const more = `{services: {cache: {image: "cache:1", networks: [front], ` + quick + `}}, networks: {front: {}}}`
	const portMoves = `{services: {db: {ports: !reset []}, admin: {image: "admin:1", networks: [back], ports: ["8080:80"], ` + quick + `}}}`
	var log strings.Builder
	for _, step := range []struct {
		name, command string
		files         map[string]string
	}{
		{"first deployment", deploy + " shop", map[string]string{"stack.yml": recordedStack, "key.txt": "k1", "site.txt": "s1"}},
		{"unchanged", deploy + " shop", nil},
		{"unchanged, with credentials", deploy + " --with-registry-auth shop", nil},
		{"changed image", deploy + " --env TAG=2 shop", nil},
		{"changed secret", deploy + " --env TAG=2 shop", map[string]string{"key.txt": "k2"}},
		{"changed config", deploy + " --env TAG=2 shop", map[string]string{"site.txt": "s2"}},
		{"new network and service", deploy + " --env TAG=1 -c more.yml shop", map[string]string{"more.yml": more}},
		{"changed network", deploy + " --env TAG=1 -c more.yml shop", map[string]string{"more.yml": "networks: {back: {enable_ipv6: true, internal: true}}"}},
		{"prune, and a port moves", deploy + " --env TAG=1 -c more.yml --prune shop", map[string]string{"more.yml": portMoves}},
		{"rollback", "stack rollback --quiet --to 1 shop", nil},
		{"preview", deploy + " --preview pr-1 shop", nil},
		{"removal", "stack rm shop", nil},
	} {
		for name, text := range step.files {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var out bytes.Buffer
		args := append([]string{"shoal", "--host", "unix://" + recorder.socket}, strings.Fields(step.command)...)
		code := shoalcli.App{Build: testBuild}.Run(t.Context(), args, strings.NewReader(""), &out, &out)
		fmt.Fprintf(&log, "# %s: exit code %d\n%s", step.name, code, out.String())
		for _, w := range recorder.take() {
			fmt.Fprintln(&log, strings.TrimSpace(fmt.Sprintf("> %s %s?%s %s", w.method, w.path, w.query, w.body)))
		}
	}

	got := withStableIDs(log.String())
	if *updateWrites {
		if err := os.WriteFile(golden, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	gotLines, wantLines := strings.Split(got+"(end)", "\n"), strings.Split(string(want)+"(end)", "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Fatalf("line %d differs; if that is intended, run the test with -update-writes\n got %s\nwant %s", i+1, gotLines[i], wantLines[i])
		}
	}
}

// withStableIDs numbers the random IDs in a text, and removes versions, directories and times.
func withStableIDs(text string) string {
	numbers := map[string]int{}
	text = regexp.MustCompile(`\b[a-z0-9]{25}\b`).ReplaceAllStringFunc(text, func(id string) string {
		if numbers[id] == 0 {
			numbers[id] = len(numbers) + 1
		}
		return fmt.Sprint("ID", numbers[id])
	})
	text = regexp.MustCompile(`"Sources":\{"Dir":"[^"]*"`).ReplaceAllString(text, `"Sources":{"Dir":"DIR"`)
	text = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d \S+`).ReplaceAllString(text, "TIME")
	return regexp.MustCompile(`version=\d+`).ReplaceAllString(text, "version=N")
}
