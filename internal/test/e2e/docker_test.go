package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestDocker runs every version of the stock Docker CLI that is installed on this machine against shoal's
// socket. The cluster and the engine must look like a single Docker daemon.
func TestDocker(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	for _, binary := range dockers(t) {
		version := strings.TrimSpace(h.Run(t.Context(), binary, "--version").Stdout)
		t.Run(version, func(t *testing.T) {
			d := docker{h, binary}
			d.services(t, outside)
			d.containers(t)
		})
	}
}

// dockers returns the paths of the docker binaries on this machine: the distribution's binary, and the binary
// in /usr/local/bin if it exists.
func dockers(t *testing.T) []string {
	t.Helper()
	var found []string
	for _, dir := range []string{"/usr/bin", "/usr/local/bin"} {
		file, err := filepath.EvalSymlinks(filepath.Join(dir, "docker"))
		if err == nil && !slices.Contains(found, file) {
			found = append(found, file)
		}
	}
	if len(found) == 0 {
		t.Fatal("no docker command on this machine")
	}
	return found
}

type docker struct {
	host   *testbed.Host
	binary string
}

func (d docker) try(args ...string) testbed.Result {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return d.host.Run(ctx, append([]string{d.binary, "-H", "unix:///run/shoal.sock"}, args...)...)
}

func (d docker) must(t *testing.T, args ...string) string {
	t.Helper()
	return testbed.Must(t, d.try(args...))
}

func (d docker) services(t *testing.T, outside *testbed.Host) {
	contains(t, d.must(t, "node", "ls"), "h1", "Ready", "Active", "Leader")
	contains(t, d.must(t, "node", "inspect", "self", "--pretty"), "Hostname:", "h1", "Reachable")
	contains(t, d.must(t, "info"), "Swarm: active", "Is Manager: true", "Managers: 1")
	contains(t, d.must(t, "version"), "Server:", "shoal:")

	out := d.must(t, "service", "create", "--name", "web", "--replicas", "1", "--publish", "8080:80",
		"--update-monitor", "300ms", "--no-resolve-image", testbed.WebV1)
	id, _, _ := strings.Cut(out, "\n")
	contains(t, out, "1/1", "onverged")
	served(t, outside, url(d.host, "8080"), 1)
	contains(t, d.must(t, "service", "ls"), "web", "replicated", "1/1", "*:8080->80/tcp")
	if got := d.must(t, "service", "inspect", "web", "--format", "{{.ID}}"); got != id+"\n" {
		t.Errorf("inspect gave %q, create %q", got, id)
	}
	contains(t, d.must(t, "service", "scale", "web=2"), "web scaled to 2")
	contains(t, d.must(t, "service", "ps", "web"), "web.1", "web.2", "h1", "Running")
	d.must(t, "service", "update", "--image", testbed.WebV2, "--no-resolve-image", "web")
	for _, a := range served(t, outside, url(d.host, "8080"), 2) {
		if a.Version != "v2" {
			t.Errorf("after the update, %s answers", a.Version)
		}
	}
	d.must(t, "service", "rollback", "-q", "web")
	logs := func(args ...string) func() testbed.Result { return func() testbed.Result { return d.try(args...) } }
	shown(t, logs("service", "logs", "web"), "web.1.", "web.2.", "@h1", "listening on")
	shown(t, logs("service", "logs", "--tail", "1", strings.Fields(d.must(t, "service", "ps", "-q", "web"))[0]), "listening on")
	contains(t, d.must(t, "ps", "--format", "{{.Names}} {{.Image}}"), "web.1.", testbed.WebV1)
	contains(t, d.must(t, "node", "ps"), "web.1")

	refused(t, d.try("service", "create", "--no-resolve-image", "--name", "web", testbed.WebV1), "web already exists")
	refused(t, d.try("service", "inspect", "none"), "no such service: none")
	refused(t, d.try("swarm", "init"), "This node is already part of a swarm")
	refused(t, d.try("swarm", "leave"), "--force")
	if got := d.must(t, "service", "rm", "web"); got != "web\n" {
		t.Errorf("rm printed %q", got)
	}
	if got := d.must(t, "service", "ls", "-q"); got != "" {
		t.Errorf("service ls -q after rm: %q", got)
	}
}

// containers tests that requests for the engine's own containers are forwarded to the engine, including
// bidirectional streams.
func (d docker) containers(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	sock := []string{d.binary, "-H", "unix:///run/shoal.sock"}
	long := strings.Repeat("a line of text\n", 20000)
	r := d.host.RunInput(ctx, strings.NewReader(long), append(sock, "run", "-i", "--rm", testbed.WebV1, "cat")...)
	if err := r.Err(); err != nil || r.Stdout != long {
		t.Errorf("run with input: %d of %d bytes came back, %v", len(r.Stdout), len(long), err)
	}
	if r := d.try("run", "--rm", testbed.WebV1, "sh", "-c", "echo out; echo err >&2; exit 7"); r.Code != 7 || r.Stdout != "out\n" || r.Stderr != "err\n" {
		t.Errorf("run that fails: %+v", r)
	}
	d.must(t, "run", "-d", "--name", "box", "-p", "8090:80", testbed.WebV1)
	defer d.must(t, "rm", "-f", "box")
	r = d.host.RunInput(ctx, strings.NewReader("hello"), append(sock, "exec", "-i", "box", "sh", "-c", "cat; hostname >&2; exit 3")...)
	if r.Code != 3 || r.Stdout != "hello" || len(r.Stderr) < 12 {
		t.Errorf("exec: %+v", r)
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("content"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.must(t, "cp", file, "box:/tmp/copy")
	if got := d.must(t, "exec", "box", "cat", "/tmp/copy"); got != "content" {
		t.Errorf("cp brought %q", got)
	}
	shown(t, func() testbed.Result { return d.try("logs", "box") }, "listening on")
	if got := d.must(t, "inspect", "--format", "{{.State.Status}}", "box"); got != "running\n" {
		t.Errorf("inspect: %q", got)
	}
	contains(t, d.must(t, "images"), testbed.Web)
	d.must(t, "network", "inspect", "bridge")
	d.must(t, "volume", "ls")
	tty := d.host.Run(ctx, "script", "-qec", strings.Join(append(sock, "run", "--rm", "-it", testbed.WebV1, "tty"), " "), "/dev/null")
	if err := tty.Err(); err != nil || !strings.Contains(tty.Stdout, "/dev/pts/0") {
		t.Errorf("run on a terminal: %v", tty)
	}
}
