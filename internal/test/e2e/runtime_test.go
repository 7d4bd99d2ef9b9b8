package e2e

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestRuntimes checks that a task that needs a specific container runtime waits for a node whose engine has
// that runtime. It also checks that the task's container keeps running when the engine stops if live-restore
// is enabled, an option that an engine in swarm mode does not allow.
func TestRuntimes(t *testing.T) {
	t.Parallel()
	h, _ := node(t)
	create(t, h, "-d", "--name", "boxed", "--label", "shoal.runtime=other", testbed.WebV1)
	shown(t, func() testbed.Result { return h.Shoal("service", "ps", "--no-trunc", "boxed") }, "missing runtime", ": other")

	do(t, h.StopEngine)
	configure(t, h, map[string]any{"live-restore": true, "runtimes": map[string]any{"other": map[string]string{"path": "runc"}}})
	do(t, h.StartEngine)
	testbed.Must(t, h.Shoal("service", "update", "--no-resolve-image", "--detach=false", "boxed"))
	made := containers(t, h, "com.docker.swarm.service.name=boxed")
	if len(made) != 1 || inspect(t, h, made[0]).HostConfig.Runtime != "other" {
		t.Fatalf("containers %v have not the runtime of their service", made)
	}
	contains(t, testbed.Must(t, h.Docker("node", "inspect", "self", "--format", "{{.Description.Engine.Plugins}}")), "{Runtime other}")

	began := inspect(t, h, made[0]).State.StartedAt
	do(t, h.StopEngine)
	do(t, h.StartEngine)
	testbed.Must(t, h.Shoal("service", "scale", "boxed=2"))
	if c := inspect(t, h, made[0]); !c.State.Running || c.State.StartedAt != began {
		t.Errorf("the container did not outlive its engine: %+v", c.State)
	}
}

// configure adds settings to the daemon.json of a stopped engine.
func configure(t *testing.T, h *testbed.Host, settings map[string]any) {
	t.Helper()
	path := filepath.Join(h.Dir(), "etc/docker/daemon.json")
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var all map[string]any
	if err := json.Unmarshal(raw, &all); err != nil {
		t.Fatal(err)
	}
	maps.Copy(all, settings)
	if raw, err = json.Marshal(all); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, raw, 0o644); err != nil {
		t.Fatal(err)
	}
}
