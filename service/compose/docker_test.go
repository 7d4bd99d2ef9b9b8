package compose

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestSameAsDocker uses the Docker CLI to deploy stack files to a mock manager, and compares the requests of
// the Docker CLI with the specs that shoal generates. It only uses files that the Docker CLI supports.
func TestSameAsDocker(t *testing.T) {
	testenv.Need(t, testenv.Programs("docker"))
	dir := testDir(t)
	for _, name := range []string{"voting", "proxy", "monitoring", "database"} {
		t.Run(name, func(t *testing.T) {
			// Load the stack before calling t.Parallel, because loading replaces the output of the process's
			// global logger.
			stack, _ := loadStack(t, Input{Name: "st", Files: []string{name + ".yml"}, Dir: dir, Env: testEnv})
			t.Parallel()
			if diff := cmp.Diff(deployedBy(t, dir, testEnv, name+".yml"), asked(stack)); diff != "" {
				t.Errorf("not what docker stack deploy asks for (-docker +shoal):\n%s", diff)
			}
		})
	}
}

// deployedBy runs "docker stack deploy" against a mock manager and returns the objects that the Docker CLI creates.
func deployedBy(t *testing.T, dir string, env map[string]string, files ...string) map[string]any {
	t.Helper()
	heard := listen(t)
	cmd := exec.Command("docker", "-H", "unix://"+heard.socket, "stack", "deploy", "--detach", "--resolve-image", "never", "-c", strings.Join(files, ","), "st")
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "DOCKER_CONFIG=" + t.TempDir()}
	for key, value := range env {
		cmd.Env = append(cmd.Env, key+"="+value)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("docker stack deploy: %v\n%s", err, out)
	}
	return heard.asked()
}

// asked returns the objects that shoal would create for a stack, keyed by kind and name. The objects are JSON
// values without the IDs of referenced objects.
func asked(s *Stack) map[string]any {
	all := map[string]any{}
	for _, n := range s.Networks {
		all["network "+n.Name] = plain(network.CreateRequest{Name: n.Name, CreateOptions: n.Options})
	}
	for _, o := range s.Secrets {
		all["secret "+o.Name] = plain(o)
	}
	for _, o := range s.Configs {
		all["config "+o.Name] = plain(o)
	}
	for _, o := range s.Services {
		// The Docker CLI adds the default image tag to its request, so add the tag here too.
		box := o.Spec.TaskTemplate.ContainerSpec
		if named, err := reference.ParseNormalizedNamed(box.Image); err == nil {
			box.Image = reference.FamiliarString(reference.TagNameOnly(named))
		}
		data, err := json.Marshal(o.Spec)
		if err != nil {
			panic(err)
		}
		all["service "+o.Spec.Name] = strict(data)
	}
	return all
}

// strict decodes a service spec in the way that a manager stores it. An empty value stays distinct from a
// missing value, because that difference causes tasks to be replaced.
func strict(data []byte) any {
	var spec swarm.ServiceSpec
	if err := json.Unmarshal(data, &spec); err != nil {
		panic(err)
	}
	for _, r := range spec.TaskTemplate.ContainerSpec.Secrets {
		r.SecretID = ""
	}
	for _, r := range spec.TaskTemplate.ContainerSpec.Configs {
		r.ConfigID = ""
	}
	return spec
}

// plain returns the JSON of a value, without empty fields and IDs.
func plain(v any) any {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	var out any
	if err := json.Unmarshal(data, &out); err != nil {
		panic(err)
	}
	return prune(out)
}

func prune(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for key, value := range v {
			value = prune(value)
			if key == "SecretID" || key == "ConfigID" || value == nil || value == "" || value == false || value == float64(0) {
				delete(v, key)
				continue
			}
			v[key] = value
		}
		if len(v) == 0 {
			return nil
		}
	case []any:
		for i := range v {
			v[i] = prune(v[i])
		}
		if len(v) == 0 {
			return nil
		}
	}
	return v
}

// manager mocks a manager of an empty cluster, and records the objects that are created.
type manager struct {
	socket string
	mu     sync.Mutex
	made   map[string]any
	names  map[string][]string // names of the created objects, by object kind
}

func listen(t *testing.T) *manager {
	t.Helper()
	dir, err := os.MkdirTemp("", "shoal") // The path of a Unix socket must be short.
	if err != nil {
		t.Fatal(err)
	}
	m := &manager{socket: filepath.Join(dir, "m.sock"), made: map[string]any{}, names: map[string][]string{}}
	l, err := net.Listen("unix", m.socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: m}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	t.Cleanup(func() {
		_ = server.Close()
		<-ended
		_ = os.RemoveAll(dir)
	})
	return m
}

func (m *manager) asked() map[string]any {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.made
}

var version = regexp.MustCompile(`^/v1\.\d+`)

func (m *manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w.Header().Set("Api-Version", "1.50")
	w.Header().Set("Content-Type", "application/json")
	path := version.ReplaceAllString(r.URL.Path, "")
	kind, rest, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	single := strings.TrimSuffix(kind, "s")
	switch {
	case path == "/_ping":
	case path == "/info":
		fmt.Fprint(w, `{"Swarm":{"LocalNodeState":"active","ControlAvailable":true}}`)
	case rest == "create":
		body, _ := io.ReadAll(r.Body)
		var object map[string]any
		_ = json.Unmarshal(body, &object)
		name, _ := object["Name"].(string)
		delete(object, "CheckDuplicate") // The Docker engine ignores this field.
		m.made[single+" "+name] = plain(object)
		if kind == "services" {
			m.made[single+" "+name] = strict(body)
		}
		m.names[kind] = append(m.names[kind], name)
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"ID":"id-%s"}`, name)
	case kind == "networks" && rest != "": // The client looks up an external network.
		fmt.Fprintf(w, `{"Name":%q,"Id":"id","Scope":"swarm"}`, rest)
	case rest != "":
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"message":"%s %s not found"}`, single, rest)
	case kind == "secrets":
		list := []swarm.Secret{{ID: "x", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "shared_key"}}}}
		for _, name := range m.names[kind] {
			list = append(list, swarm.Secret{ID: "id-" + name, Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: name}}})
		}
		_ = json.NewEncoder(w).Encode(list)
	case kind == "configs":
		list := []swarm.Config{}
		for _, name := range m.names[kind] {
			list = append(list, swarm.Config{ID: "id-" + name, Spec: swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name}}})
		}
		_ = json.NewEncoder(w).Encode(list)
	default:
		fmt.Fprint(w, `[]`)
	}
}
