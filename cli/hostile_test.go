package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/service/compose"
)

// hostile is a malicious string. It contains terminal escape sequences and a newline that starts a fake table row.
const hostile = "x\nFALSE\tROW\r\x1b]0;title\a\x1b[31m\u009b2J\u202e\u2066\x7f"

// fill sets every string in v to the malicious test string, and all other fields to arbitrary values.
func fill(v reflect.Value, depth int) {
	if v.Type() == reflect.TypeFor[time.Time]() {
		v.Set(reflect.ValueOf(time.Now().Add(-time.Hour)))
		return
	}
	if depth > 12 {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(hostile)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(1)
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(1)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), depth+1)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), depth+1)
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, depth+1)
		fill(value, depth+1)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
		if labels, ok := v.Interface().(map[string]string); ok {
			labels[compose.LabelNamespace] = hostile
		}
	case reflect.Struct:
		for i := range v.NumField() {
			switch f := v.Type().Field(i); f.Name {
			case "TrustRoot": // Skip this field because certificates are printed without escaping.
			// Skip these fields because the client rejects them, either always or when they are set together
			// with a container spec.
			case "RegistryConfig", "Runtime", "PluginSpec", "NetworkAttachmentSpec":
			default:
				if f.IsExported() {
					fill(v.Field(i), depth+1)
				}
			}
		}
	}
}

// hostileAPI returns a mock API whose objects contain the malicious test string in every string field. The
// mock rejects changes and uses the same string as the error message.
func hostileAPI(t *testing.T) http.Handler {
	answers := []struct {
		path *regexp.Regexp
		body any
	}{
		{regexp.MustCompile(`^/services$`), []swarm.Service{}},
		{regexp.MustCompile(`^/services/`), swarm.Service{}},
		{regexp.MustCompile(`^/tasks$`), []swarm.Task{}},
		{regexp.MustCompile(`^/tasks/`), swarm.Task{}},
		{regexp.MustCompile(`^/nodes$`), []swarm.Node{}},
		{regexp.MustCompile(`^/nodes/`), swarm.Node{}},
		{regexp.MustCompile(`^/secrets$`), []swarm.Secret{}},
		{regexp.MustCompile(`^/secrets/`), swarm.Secret{}},
		{regexp.MustCompile(`^/configs$`), []swarm.Config{}},
		{regexp.MustCompile(`^/configs/`), swarm.Config{}},
		{regexp.MustCompile(`^/networks$`), []network.Summary{}},
		{regexp.MustCompile(`^/networks/`), network.Inspect{}},
		{regexp.MustCompile(`^/info$`), struct {
			system.Info
			Shoal map[string]string
		}{}},
		{regexp.MustCompile(`^/swarm$`), swarm.Swarm{}},
		{regexp.MustCompile(`^/shoal/audit/entries`), api.AuditEntry{}},
		{regexp.MustCompile(`^/shoal/audit/check`), api.AuditCheck{}},
		{regexp.MustCompile(`^/shoal/doctor`), []doctor.Finding{}},
		{regexp.MustCompile(`^/shoal/overview`), api.Overview{}},
		{regexp.MustCompile(`^/shoal/git-stacks$`), []api.GitStatus{}},
		{regexp.MustCompile(`^/shoal/disk`), api.ClusterDisk{}},
		{regexp.MustCompile(`^/shoal/usage`), api.ClusterUsage{}},
		{regexp.MustCompile(`^/shoal/explain/`), api.Explanation{}},
		{regexp.MustCompile(`^/shoal/http/routes`), []api.HTTPRoute{}},
		{regexp.MustCompile(`^/shoal/policies$`), []api.PolicySummary{}},
		{regexp.MustCompile(`^/shoal/policies/test$`), []api.PolicyProblem{}},
		{regexp.MustCompile(`^/shoal/quotas$`), []api.QuotaStatus{}},
		{regexp.MustCompile(`^/shoal/rebalance`), api.Rebalance{}},
		{regexp.MustCompile(`^/shoal/registries$`), []struct{ Host, Username string }{}},
		{regexp.MustCompile(`^/shoal/roles$`), []api.Role{}},
		{regexp.MustCompile(`^/shoal/tokens$`), []api.TokenSummary{}},
		{regexp.MustCompile(`^/shoal/can-i$`), struct{ Why string }{}},
		{regexp.MustCompile(`^/shoal/services/.*/history$`), []api.RevisionSummary{}},
		{regexp.MustCompile(`^/shoal/services/.*/runs$`), []api.RunSummary{}},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.50")
		path := versionPrefix.ReplaceAllString(r.URL.Path, "")
		if path == "/_ping" {
			return
		}
		switch {
		case strings.HasSuffix(path, "/exec"):
			// Full duplex is needed because the request body stays open until the output has been sent.
			_ = http.NewResponseController(w).EnableFullDuplex()
			_ = api.WriteFrame(w, api.FrameStdout, []byte(hostile))
			_ = api.WriteFrame(w, api.FrameResult, []byte("{}"))
			_ = http.NewResponseController(w).Flush()
			return
		case strings.HasSuffix(path, "/access"):
			_, _ = stdcopy.NewStdWriter(w, stdcopy.Stderr).Write([]byte(hostile))
			return
		case path == "/services/raw/logs":
			_, _ = stdcopy.NewStdWriter(w, stdcopy.Stdout).Write([]byte(hostile))
			return
		case path == "/shoal/http/ca":
			_ = json.NewEncoder(w).Encode(map[string]string{"PEM": hostile})
			return
		case strings.HasSuffix(path, "/logs"): // The names of the task are malicious strings, but the log line itself is harmless.
			_, _ = stdcopy.NewStdWriter(w, stdcopy.Stdout).Write([]byte("com.docker.swarm.service.id=s,com.docker.swarm.node.id=n,com.docker.swarm.task.id=t,l=%0AFALSE%1B line\n"))
			return
		case path == "/networks/prune":
			_ = json.NewEncoder(w).Encode(network.PruneReport{NetworksDeleted: []string{hostile}})
			return
		}
		for _, a := range answers {
			if a.path.MatchString(path) && (r.Method == http.MethodGet || path == "/shoal/rebalance" || path == "/shoal/policies/test") {
				v := reflect.New(reflect.TypeOf(a.body)).Elem()
				fill(v, 0)
				if s, ok := v.Addr().Interface().(*swarm.Service); ok {
					s.Spec.TaskTemplate.ContainerSpec.TTY = false
				}
				if err := json.NewEncoder(w).Encode(v.Interface()); err != nil {
					t.Errorf("%s: %v", path, err)
				}
				return
			}
		}
		w.WriteHeader(http.StatusConflict)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": hostile})
	})
}

// startHostileAPI starts the mock API from hostileAPI and makes CLI commands connect to it.
func startHostileAPI(t *testing.T) {
	t.Helper()
	emptyHome(t)
	dir, err := os.MkdirTemp("", "shoal") // Use a short directory name because the length of a Unix socket path is limited.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	listener, err := net.Listen("unix", filepath.Join(dir, "api.sock"))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: hostileAPI(t)}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	t.Setenv("SHOAL_HOST", "unix://"+filepath.Join(dir, "api.sock"))
}

// TestDataStays checks that raw data, logs and JSON are printed byte for byte, without escaping.
func TestDataStays(t *testing.T) {
	startHostileAPI(t)
	for line, want := range map[string]string{
		"config inspect --pretty key":                 "Data:\n\x01\n",
		"exec task id":                                hostile,
		"service logs --raw raw":                      hostile,
		"http ca":                                     hostile,
		"service inspect web":                         "\u009b2J\u202e\u2066\x7f\"",
		"service ls --format json":                    "\u009b2J\u202e\u2066\x7f\"",
		"audit --format json":                         "\u009b2J\u202e\u2066\x7f\"",
		"audit -f --format json":                      "\u009b2J\u202e\u2066\x7f\"",
		"service inspect web --format {{.Spec.Name}}": hostile + "\n",
		"secret ls --format {{.Name}}":                hostile + "\n",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		// The command "audit -f" runs until its context is canceled, so cancel the context once the expected
		// text appears.
		out, errs := awaited{text: want, seen: cancel}, bytes.Buffer{}
		App{}.Run(ctx, append([]string{"shoal"}, strings.Fields(line)...), strings.NewReader(""), &out, &errs)
		cancel()
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: %q has no %q; %s", line, out.String(), want, errs.String())
		}
	}
}

// awaited is an output buffer that calls the seen function once the expected text has been written.
type awaited struct {
	bytes.Buffer
	text string
	seen func()
}

func (a *awaited) Write(p []byte) (int, error) {
	n, err := a.Buffer.Write(p)
	if strings.Contains(a.String(), a.text) {
		a.seen()
	}
	return n, err
}

// TestHostileText checks that human-readable output contains no control characters and no fake table rows,
// whatever strings the API returns.
func TestHostileText(t *testing.T) {
	startHostileAPI(t)
	for _, line := range []string{
		"service ls", "service ps NAME", "service ps --no-trunc NAME", "service inspect --pretty web", "service history web", "service history --no-trunc web", "service runs web",
		"service logs web", "service logs --details --no-trunc web", "service logs --access web", "service rm web", "service rollback -d web", "service scale -d web=2",
		"node ls", "node ps self", "node ps --no-trunc self", "node inspect --pretty self", "node rm h1", "node promote h1", "node demote h1",
		"secret ls", "secret inspect --pretty key", "secret rm key", "config ls", "network ls", "network prune -f", "stack ls", "stack ps shop", "stack ps --no-trunc shop", "stack services shop", "stack rm shop",
		"audit", "audit --verify", "top --no-stream", "top --no-stream --tasks", "top --no-stream --nodes", "df", "df --services", "doctor", "doctor --all", "doctor --format table",
		"explain web", "explain --from a --to b", "rebalance --dry-run", "http ls", "policy ls", "policy test", "quota ls", "registry ls", "role ls", "token ls", "can-i read service",
		"ps", "info", "version", "token create ci --role viewer", "swarm update --autolock",
		"service ls --format table{{.Name}}\\t{{.Image}}", "network ls --format table{{.Labels}}", "secret ls --format table{{.Labels}}\\t{{.Name}}", "audit --format table{{.Changes}}\\t{{.Name}}",
	} {
		t.Run(line, func(t *testing.T) {
			args := strings.Fields(line)
			for i := range args {
				args[i] = strings.Replace(args[i], "NAME", hostile, 1)
			}
			out, errs, _ := shoal(t, "", args...)
			if !strings.Contains(out+errs, "x") {
				t.Errorf("it shows nothing: %q %q", out, errs)
			}
			for name, text := range map[string]string{"output": out, "errors": errs} {
				if i := strings.IndexFunc(text, func(r rune) bool { return visible.IsControl(r) && r != '\n' && r != '\t' }); i >= 0 {
					t.Errorf("%s has a control character: %q", name, text[max(0, i-60):min(len(text), i+20)])
				}
			}
			if i := strings.Index(out, "\nFALSE"); i >= 0 {
				t.Errorf("a value begins a row: %q", out[max(0, i-80):i+10])
			}
		})
	}
}
