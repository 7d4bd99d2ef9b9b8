package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// preparedStack is a stack with a host-mode port, which the old task and the new task cannot both use at the
// same time.
const preparedStack = `services:
  db:
    image: %s
    volumes: [{type: bind, source: %s, target: /conf}]
    ports: [{target: 80, published: 8080, mode: host}]
    deploy:
      update_config: {monitor: 300ms}
`

// TestUpdatesPrepareFirst checks that a typo in a spec makes the update fail without stopping the service's
// only task.
func TestUpdatesPrepareFirst(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	file := filepath.Join(t.TempDir(), "stack.yml")
	deploy := func(image, source string) testbed.Result {
		t.Helper()
		if err := os.WriteFile(file, fmt.Appendf(nil, preparedStack, image, source), 0o600); err != nil {
			t.Fatal(err)
		}
		return h.Shoal("stack", "deploy", "--resolve-image", "never", "-c", file, "shop")
	}
	containers := func() string {
		t.Helper()
		return testbed.Must(t, h.EngineDocker("ps", "-q", "--filter", "label=com.docker.swarm.service.name=shop_db"))
	}
	conf := t.TempDir()
	testbed.Must(t, deploy(testbed.WebV1, conf))
	first := containers()
	failed := func(r testbed.Result, why string) {
		t.Helper()
		if r.Code != command.ExitFailed {
			t.Errorf("exit code %d, want %d: %s%s", r.Code, command.ExitFailed, r.Stdout, r.Stderr)
		}
		contains(t, r.Stdout+r.Stderr, why, "the old task was not stopped")
		if now := containers(); now != first {
			t.Fatalf("containers %q run, want %q", now, first)
		}
	}

	failed(deploy(testbed.Web+":none", conf), "No such image")
	testbed.Must(t, deploy(testbed.WebV1, conf))
	failed(h.Shoal("service", "update", "--no-resolve-image", "--entrypoint", "/bin/none", "shop_db"), "/bin/none")

	// Deploying the same stack file must succeed once the cause of the failure is fixed.
	source := filepath.Join(t.TempDir(), "conf")
	failed(deploy(testbed.WebV2, source), "bind source path does not exist")
	if err := os.Mkdir(source, 0o755); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, deploy(testbed.WebV2, source))
	for _, a := range served(t, outside, url(h, "8080"), 1) {
		if a.Version != "v2" {
			t.Errorf("%s answers, want v2", a.Version)
		}
	}
}
