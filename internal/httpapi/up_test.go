package httpapi

import (
	"bytes"
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	memoryregistry "github.com/google/go-containerregistry/pkg/registry"

	shoalcli "github.com/shoal-cluster/shoal/cli"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// projectUser runs the command line against the real handlers, in folders below root. The services of these tests have
// no replicas, so that they converge without nodes.
type projectUser struct {
	*testing.T
	harness  *harness
	recorder *writeRecorder
	store    *store.Store
	root     string
}

func newProjectUser(t *testing.T, files map[string]string) projectUser {
	h, recorder := recordWrites(t)
	return h.newProjectUser(recorder, files)
}

func (h *harness) newProjectUser(recorder *writeRecorder, files map[string]string) projectUser {
	t := h.t
	u := projectUser{T: t, harness: h, recorder: recorder, store: h.node.store, root: t.TempDir()}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DOCKER_CONFIG", filepath.Join(u.root, "docker"))
	t.Setenv("DOCKER_HOST", noEngine)
	for name, text := range files {
		u.write(name, text)
	}
	return u
}

func (u projectUser) write(name, text string) {
	path := filepath.Join(u.root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		u.Fatal(err)
	}
}

// output checks a command's exit code, and returns its output.
func (u projectUser) output(dir, command string, code int) string {
	u.Helper()
	u.Chdir(filepath.Join(u.root, dir))
	u.recorder.take()
	var out bytes.Buffer
	args := append([]string{"shoal", "--host", "unix://" + u.recorder.socket}, strings.Fields(command)...)
	if got := (shoalcli.App{Build: testBuild}).Run(u.Context(), args, strings.NewReader(""), &out, &out); got != code {
		u.Fatalf("%s in %s: exit code %d, want %d:\n%s", command, dir, got, code, &out)
	}
	return out.String()
}

// run checks a command's exit code, and that its output has all the given parts, except those that begin with "!".
func (u projectUser) run(dir, command string, code int, parts ...string) {
	u.Helper()
	out := u.output(dir, command, code)
	for _, part := range parts {
		if text, unwanted := strings.CutPrefix(part, "!"); strings.Contains(out, text) == unwanted {
			u.Fatalf("%s in %s: want %q:\n%s", command, dir, part, out)
		}
	}
}

// wroteOnly checks that the last command has written only to paths with one of the given suffixes.
func (u projectUser) wroteOnly(suffixes ...string) {
	u.Helper()
	for _, w := range u.recorder.take() {
		if !slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(w.path, suffix) }) {
			u.Fatalf("unexpected request: %+v", w)
		}
	}
}

const (
	idle        = "deploy: {replicas: 0, update_config: {monitor: 1ms}}"
	idleProject = `services: {web: {image: "app:1", environment: [PASSWORD], ports: ["8080:80"], ` + idle + `}}`
)

func TestUpKeepsProjectsApart(t *testing.T) {
	const remote = "[remote \"origin\"]\nurl = https://ci:t0ken@example.com/shop.git\n"
	u := newProjectUser(t, map[string]string{
		"one/backend/compose.yaml": idleProject, "one/backend/.env": "PASSWORD=one", "one/.git/config": remote,
		"ci/backend/compose.yaml": idleProject, "ci/backend/.env": "PASSWORD=one", "ci/.git/config": remote,
		"two/backend/compose.yaml": idleProject, "two/backend/.env": "PASSWORD=two",
		"named/compose.yaml": "name: backend\n" + idleProject,
		"swarm/compose.yaml": "services: {web: {image: 'app:1', " + idle + "}}",
	})
	const up = "up --pull never --wait-timeout 60"
	u.run("one/backend", up+" --dry-run", 0, "+ service backend_web")
	u.wroteOnly()
	u.run("one/backend", up+" -d --build --wait", 0, "web: no task is running for port 8080", "!can be reached")
	u.run("ci/backend", "down -v", 1, "another folder")
	u.wroteOnly()
	u.run("ci/backend", up, 0, "Warning: stack backend was deployed from another folder", "same repository")
	u.wroteOnly("/announcements", "/deployments")
	u.run("ci/backend", up, 0, "!Warning: stack")

	for _, command := range []string{up, up + " --dry-run", "down", "down -v"} {
		u.run("two/backend", command, 1, "another folder", "example.com/shop", "!t0ken", "--project-name backend")
		u.wroteOnly()
	}
	u.run("named", "down -v", 1, "another folder")
	u.run("two/backend", up+" -p backend", 0, "Warning: stack backend was deployed from another folder")
	u.run("two/backend", up, 0)
	u.run("one/backend", up, 1, "another folder")
	u.run("two/backend", "down", 0, "Removing service backend_web", "Removing network backend_default")
	u.run("two/backend", "down", 0, "Nothing found")
	u.run("one/backend", up, 0)
	u.run("", "down -p backend", 0, "Removing service backend_web")

	u.run("swarm", "stack deploy --detach --resolve-image never -c compose.yaml swarm", 0)
	u.run("swarm", up, 1, `was not deployed by "shoal up"`)
	u.run("swarm", "down", 1, `was not deployed by "shoal up"`)
	u.run("swarm", up+" --dry-run -p swarm", 0, `Warning: stack swarm was not deployed by "shoal up"`)
	u.run("swarm", "stack deploy --compose --detach --resolve-image never swarm", 0)
	u.run("swarm", up, 0)
}

// TestNameInAFileIsNoClaim deploys copies of a template, which all have its name.
func TestNameInAFileIsNoClaim(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"one/compose.yaml": "name: app\n" + idleProject,
		"two/compose.yaml": "name: app\n" + idleProject,
		"env/compose.yaml": idleProject, "env/.env": "COMPOSE_PROJECT_NAME=app",
	})
	u.run("one", upOffline, 0)
	for _, dir := range []string{"two", "env"} {
		for _, command := range []string{upOffline, "down", "compose stop"} {
			u.run(dir, command, 1, "another folder", "--project-name app")
			u.wroteOnly()
		}
		u.run(dir, "env set A=1", 1, "another folder")
		u.run(dir, "stack rollback", 1, "not deployed from this project")
		u.run(dir, "compose ps", 0)
	}
	u.run("two", upOffline+" -p app", 0)
	u.run("two", upOffline, 0, "!another folder")

	// The workspace of the last CI job is gone, so the next job's folder is not known to be another project.
	if err := os.RemoveAll(filepath.Join(u.root, "two")); err != nil {
		t.Fatal(err)
	}
	u.run("one", upOffline, 0, "Warning", "another folder")
}

// TestDownAdvice checks that the advice for deleting volumes names no command that removes the folder's default project.
func TestDownAdvice(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": idleProject})
	volume := &api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: "staging_db", Labels: map[string]string{api.StackLabel: "staging"}}
	if err := u.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(volume) }); err != nil {
		t.Fatal(err)
	}
	u.run("shop", "down -p staging", 0, "staging_db", "--volumes", "!shoal down --volumes")
	u.run("shop", "down -p staging --volumes", 0, "volume staging_db is kept")
}

func TestUpFromRegistry(t *testing.T) {
	server := httptest.NewServer(memoryregistry.New(memoryregistry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	u := newProjectUser(t, map[string]string{
		"author/compose.yaml": "services: {web: {image: 'app:1', environment: ['SEEN=${PRIVATE:-nothing}'], " + idle + "}}",
		"shop/.env":           "PRIVATE=t0ken",
	})
	host := server.Listener.Addr().String()
	u.run("author", "stack publish -c compose.yaml --with-env --insecure-registry "+host+" "+host+"/app:1", 0)
	up := "up --pull never --wait-timeout 60 --insecure-registry " + host + " -f oci://" + host + "/app:1"
	u.run("shop", up, 0, "Creating service shop_web")
	u.run("shop", "service inspect shop_web", 0, "SEEN=nothing")
	u.run("shop", up, 0)
	t.Setenv("COMPOSE_PROJECT_NAME", "staging")
	u.run("shop", up, 0, "Creating service staging_web")
}

func TestNoRecreateNamesTheReplicasThatItKeeps(t *testing.T) {
	const file = "services: {web: {image: 'app:1', " + idle + "}}"
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": file})
	u.run("shop", "up --pull never", 0)
	u.run("shop", "compose up -d --no-recreate", 0, "!keeps the number")
	u.write("shop/compose.yaml", strings.Replace(file, "replicas: 0", "replicas: 2", 1))
	u.run("shop", "compose up -d --no-recreate", 0, "shoal service scale shop_web=2")
}

func TestUpSelectsServices(t *testing.T) {
	const services = "services:\n  web: {image: 'app:1', " + idle + "}\n  debug: {image: 'app:1', " + idle + ", profiles: [debug]}\n"
	u := newProjectUser(t, map[string]string{
		"shop/compose.yaml":  services + "  old: {image: 'app:1', " + idle + "}",
		"docker/config.json": `{"auths": {"registry.invalid": {"auth": "dTpw"}}}`,
	})
	const up = "up --pull never --wait-timeout 1m"
	u.run("shop", up+" debug", 0, "Creating service shop_debug", "!shop_web")
	u.run("shop", up, 0, "Creating service shop_web", "!shop_debug")
	u.run("shop", up+" --remove-orphans web", 0, "!Removing")
	u.wroteOnly("/announcements", "/deployments")
	u.run("shop", up+" --dry-run --force-recreate web", 0, "service shop_web: tasks are replaced")
	u.run("shop", up+" --dry-run --scale web=3 --format json", 0, `"Stack":"shop"`, "Replicas")

	u.write("shop/compose.yaml", services)
	u.run("shop", up, 0, "Warning: these services are not in the Compose files, and keep running: shop_old;")
	u.write("shop/.env", "COMPOSE_REMOVE_ORPHANS=true")
	u.run("shop", up, 0, "Removing service shop_old", "!Removing service shop_debug")

	u.run("shop", up+" --preview pr-1", 0, "Creating service shop--pr-1_web")
	u.run("shop", "down --preview pr-1", 0, "Removing service shop--pr-1_web", "!shop_web")

	u.write("shop/compose.yaml", "services: [")
	u.run("shop", "down -p shop --volumes", 1, "compose.yaml")
	u.wroteOnly()
	u.run("shop", "down -p shop", 0, "Removing service shop_debug")
}

func TestCancelAfterRefusedCommandFails(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": "services: {web: {image: 'app:1', " + idle + "}}"})
	u.run("shop", "up --pull never", 0)
	u.run("shop", "stack rollback --to 9 shop", 1)
	u.run("shop", "stack cancel shop", 1, "no deployment of stack shop is in progress")
}
