package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// oneWriterStack has a service that logs its start and its exit in a volume, and takes a second to stop.
const oneWriterStack = `services:
  %s:
    image: declares-volume:1
    entrypoint: [sh, -c, 'trap "sleep 1; echo exit >>/data/log; exit" TERM; echo start >>/data/log; while :; do sleep 1 & wait; done']
    environment: {RELEASE: "%d"}
    volumes: [data:/data]
    deploy:
      update_config: {order: start-first, monitor: 300ms}
      rollback_config: {monitor: 300ms}
volumes:
  data: {labels: {shoal.copies: "%[2]d"}}
`

// TestOneWriter checks that two tasks never write to a volume at the same time, and that commands warn when
// data is at risk.
func TestOneWriter(t *testing.T) {
	t.Parallel()
	h := swarmOf(t, 1, 0).Host(0)
	testbed.Must(t, h.EngineDocker("create", "--name", "base", testbed.WebV1))
	testbed.Must(t, h.EngineDocker("commit", "--change", "VOLUME /data/inner", "base", "declares-volume:1"))
	file := filepath.Join(t.TempDir(), "stack.yml")
	deploy := func(service string, release int) testbed.Result {
		t.Helper()
		if err := os.WriteFile(file, fmt.Appendf(nil, oneWriterStack, service, release), 0o600); err != nil {
			t.Fatal(err)
		}
		r := h.Shoal("stack", "deploy", "--prune", "--resolve-image", "never", "-c", file, "shop")
		testbed.Must(t, r)
		return r
	}

	deploy("db", 1)
	contains(t, deploy("db", 2).Stderr, "uses stop-first instead of start-first")
	testbed.Must(t, h.Shoal("run", "--like", "shop_db", "--entrypoint", "ls", "/data/log"))
	rollback := h.Shoal("stack", "rollback", "shop")
	testbed.Must(t, rollback)
	contains(t, rollback.Stderr, "volume shop_data loses volume replicas")
	hostname := func(service string) string {
		t.Helper()
		r := h.Shoal("exec", service, "cat", "/etc/hostname")
		testbed.Must(t, r)
		return r.Stdout
	}
	before := hostname("shop_db")
	// A container that joins a running service blocks none of its later tasks.
	testbed.Must(t, h.EngineDocker("run", "-d", "--network", "none", "-v", "shop_data:/backup", testbed.WebV1))
	contains(t, deploy("renamed", 1).Stdout, "Stopping service shop_db")
	if after := hostname("shop_renamed"); after != before {
		t.Errorf("the hostname has changed from %q to %q", before, after)
	}
	deployBroken := func(fields string) testbed.Result {
		t.Helper()
		text := "services: {broken: {volumes: ['data:/data'], " + fields + "}}\nvolumes: {data: {}}"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return h.Shoal("stack", "deploy", "--prune", "--resolve-image", "never", "-c", file, "shop")
	}
	refused(t, deployBroken("image: '127.0.0.1:9/missing:1'"), "service shop_renamed keeps running")
	const crashes = "image: 'declares-volume:1', entrypoint: [sh, -c, 'exit 1'], deploy: {restart_policy: {delay: 10ms}}"
	refused(t, deployBroken(crashes), "service shop_renamed was started again")
	deploy("renamed", 1)

	drain := h.Shoal("node", "update", "--availability", "drain", "--wait", h.Name)
	refused(t, drain, "service shop_renamed has no running task", "drained")
	if drain.Code != command.ExitUnplaceable {
		t.Errorf("the drain exited with code %d", drain.Code)
	}
	log, err := os.ReadFile(volumeFile(h, "shop_data", "log"))
	if want := strings.Repeat("start\nexit\n", 5); err != nil || string(log) != want {
		t.Errorf("the tasks logged %q, want %q; %v", log, want, err)
	}
}

// TestSecondWriterCanBeAllowed runs the command that a task suggests while it waits for a standalone container.
func TestSecondWriterCanBeAllowed(t *testing.T) {
	t.Parallel()
	h := swarmOf(t, 1, 0).Host(0)
	file, hostPath := filepath.Join(t.TempDir(), "compose.yaml"), "/var/lib/uploads"
	testbed.Must(t, h.EngineDocker("run", "-d", "--network", "none", "-v", "shop_data:/a", "-v", hostPath+":/b", testbed.WebV1))
	const project = `services:
  named: {image: "%s", volumes: ["data:/data"]}
  bound: {image: "%[1]s", volumes: ["%s:/data"]}
volumes: {data: {}}`
	if err := os.WriteFile(file, fmt.Appendf(nil, project, testbed.WebV1, hostPath), 0o600); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, h.Shoal("stack", "deploy", "--compose", "--detach", "--resolve-image", "never", "-c", file, "shop"))
	for _, service := range []string{"shop_named", "shop_bound"} {
		line := says(t, h, service, "waits until container", "if several writers are safe")
		testbed.Must(t, h.Shoal(strings.Fields(regexp.MustCompile(`volume update [^"\\]+`).FindString(line))...))
		says(t, h, service, "Running")
	}
}
