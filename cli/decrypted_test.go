package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"filippo.io/age"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/mockleader"
)

const encryptedStackHost = "unix://api.sock"

// encryptedStack is a test fixture. It consists of a directory with a stack whose *.age files are encrypted,
// and a mock daemon that refuses to create services.
type encryptedStack struct {
	*testing.T
	key string

	mu       sync.Mutex
	releases string // The release records that the mock daemon has received.
}

func newEncryptedStack(t *testing.T, files map[string]string) *encryptedStack {
	t.Chdir(t.TempDir())
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range files {
		data := bytes.NewBufferString(content)
		if strings.HasSuffix(name, ".age") {
			data.Reset()
			w, err := age.Encrypt(data, key.Recipient())
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(w, content) // The write goes to a memory buffer, so the error is ignored.
			_ = w.Close()
		}
		if err := os.WriteFile(name, data.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := &encryptedStack{T: t, key: key.String()}
	l, err := net.Listen("unix", "api.sock") // The path is relative because a Unix socket path is limited to 108 bytes.
	if err != nil {
		t.Fatal(err)
	}
	daemon := &httptest.Server{Listener: l, Config: &http.Server{Handler: mockleader.WithDeployments(s)}}
	daemon.Start()
	t.Cleanup(daemon.Close)
	return s
}

// ServeHTTP mocks the daemon's API. Its warnings and errors repeat the specs that it receives.
func (s *encryptedStack) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Api-Version", "1.50")
	var answer any = []any{}
	switch path := r.URL.Path; {
	case strings.HasSuffix(path, "/info"):
		answer = map[string]any{"Swarm": map[string]any{"ControlAvailable": true}}
	case strings.Contains(path, "/shoal/stacks/"):
		s.mu.Lock()
		defer s.mu.Unlock()
		s.releases += string(body)
		answer = map[string]any{"Index": 7}
	case strings.HasSuffix(path, "/shoal/preview"):
		answer = []api.Preview{{Warnings: []string{"odd: " + string(body)}}}
	case strings.HasSuffix(path, "/services/create"):
		w.WriteHeader(http.StatusBadRequest)
		answer = map[string]string{"message": "invalid: " + string(body)}
	case strings.HasSuffix(path, "/create"):
		answer = map[string]string{"ID": "x"}
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// deployCommit deploys the test directory the way the leader deploys a stack from git. It returns the error
// message and the printed output.
func (s *encryptedStack) deployCommit() (failure, output string) {
	spec := api.GitSpec{Stack: "shop", Path: ".", Files: []string{"compose.yml"}, EnvFiles: []string{"vars.age"}, ResolveImage: "never"}
	job, _ := json.Marshal(api.GitJob{GitSpec: spec, Keys: secret.New(s.key)})
	var answer, printed bytes.Buffer
	app := App{EnterCommit: func(string) (string, error) { return encryptedStackHost, nil }}
	app.Run(s.Context(), []string{"shoal", "system", "deploy", "."}, bytes.NewReader(job), &answer, &printed)
	var result api.GitResult
	if err := json.Unmarshal(answer.Bytes(), &result); err != nil || result.ExitCode == 0 {
		s.Fatalf("the deployment should fail: %v\n%s%s", err, &answer, &printed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return result.Error, printed.String() + s.releases
}

func TestCommitShowsNoDecryptedValues(t *testing.T) {
	for _, c := range []struct{ name, field, variables, want string }{
		{"open quote", "", "A=1\nV=\"zq7kx\nB=2\n", "vars.age:2: the value starts with a quote"},
		{"quote after several lines", "", "A='1\n2'\n\nV='zq7kx\n", "vars.age:4: the value starts with a quote"},
		{"no name", "", "A=1\nzq7kx!\n", "vars.age:2: the line must have the form NAME=VALUE"},
		{"dollar sign", "", "A=1\nB=2\nV=zq7kx${\n", "vars.age:3: the value contains a $"},
		{"required in the file", "", "V=${zq7kx:?zq7kx}\nA=1\n", "vars.age:1: the value requires a variable"},
		{"no text", "", "A=1\nV=zq7kx\xe4\n", "vars.age:2: the file is not valid UTF-8 text"},
		{"env_file", "env_file: web.age", "", "web.age:2: the line must have the form NAME=VALUE"},
		{"long env_file", "env_file: [{path: web.age}]", "", "web.age:2: the line must have the form NAME=VALUE"},
		{"port", `ports: ["$V"]`, "V=80:zq7kx", "[redacted]"},
		{"protocol", `ports: ["$V"]`, "V=80/ZQ7KX", "[redacted]"},
		{"duration", "stop_grace_period: $V", "V=12zq7kx", "[redacted]"},
		{"number", "deploy: {replicas: $V}", "V=zq7kx", "compose.yml:4: services.web.deploy.replicas"},
		{"boolean", "read_only: $V", "V=zq7kx", "compose.yml:4: services.web.read_only"},
		{"message of a required variable", `user: "${UNSET:?not ${V}}"`, "V=zq7kx", "not [redacted]"},
		{"path", "env_file: $V", "V=zq7kx", "[redacted]"},
		{"refusal", "deploy: {endpoint_mode: $V}", `V='a "zq7kx"'`, `unknown value "[redacted]"`},
		{"error of the cluster", "user: $V", "V=<zq7kx>", `"User":"[redacted]"`},
		{"passed to the environment", "environment: [V]", "V=zq7kx", "V=[redacted]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			failure, output := newEncryptedStack(t, map[string]string{
				"compose.yml": "services:\n  web:\n    image: web\n    " + c.field + "\n", "vars.age": c.variables, "web.age": "A=1\nzq7kx zq7kx!=1\n",
			}).deployCommit()
			if !strings.Contains(failure, c.want) || strings.Contains(strings.ToLower(failure+output), "zq7kx") {
				t.Errorf("want %q and no value:\n%s\n%s", c.want, failure, output)
			}
		})
	}
}

func TestPlanShowsNoDecryptedValues(t *testing.T) {
	s := newEncryptedStack(t, map[string]string{
		"compose.yml": "services: {web: {image: web, env_file: web.age}}", "web.age": "V=zq7kx\nFIELD=Index\n",
	})
	t.Setenv("HOME", t.TempDir())
	t.Setenv("SOPS_AGE_KEY", s.key)
	run := func(args ...string) string {
		var out, errs bytes.Buffer
		args = append([]string{"shoal", "--host", encryptedStackHost, "stack"}, args...)
		if code := (App{}).Run(t.Context(), args, nil, &out, &errs); code != 0 {
			t.Fatalf("%v: %s", args, &errs)
		}
		return out.String()
	}
	for _, format := range [][]string{nil, {"--format", "json"}} {
		out := run(append([]string{"plan", "shop", "--decrypt", "--resolve-image", "never", "-c", "compose.yml"}, format...)...)
		if !strings.Contains(out, "V=[redacted]") || strings.Contains(out, "zq7kx") || format != nil && !strings.Contains(out, `"Index":`) {
			t.Errorf("%v: %s", format, out)
		}
	}
	if out := run("config", "--decrypt", "-c", "compose.yml"); !strings.Contains(out, "zq7kx") {
		t.Errorf("stack config should print the value: %s", out)
	}
}
