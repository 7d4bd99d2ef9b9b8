package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// cloneWorker starts a daemon with a copy of a worker's data directory on a host that is in no cluster. The cloned
// node is rejected. It can then leave and join as a new node without affecting the original worker.
func cloneWorker(t *testing.T, manager, original, clone *testbed.Host) {
	create(t, manager, "--name", "only", "--label", "shoal.exclusive=true", "--constraint", "node.role==worker", testbed.WebV1)
	before := history(t, manager, "only", "{{.ID}} {{.DesiredState}}")

	do(t, clone.StopShoal)
	if err := os.RemoveAll(clone.DataDir()); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "cp", "-a", original.DataDir(), clone.DataDir()).CombinedOutput(); err != nil {
		t.Fatalf("copy the data directory: %v: %s", err, out)
	}
	do(t, startShoal(clone))

	statuses := func() testbed.Result {
		return manager.Shoal("node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.Warnings}}")
	}
	shown(t, statuses, original.Name+" Ready cloned")
	contains(t, manager.Shoal("doctor").Stdout, "was cloned", original.IP.String(), clone.IP.String())
	contains(t, clone.Shoal("doctor").Stdout, "was refused", original.IP.String(), clone.IP.String())
	if running := testbed.Must(t, clone.EngineDocker("ps", "-q")); strings.TrimSpace(running) != "" {
		t.Errorf("the clone runs containers: %s", running)
	}

	testbed.Must(t, clone.Shoal("swarm", "leave"))
	join(t, manager, clone, "worker")
	hasRoles(t, manager, map[string]string{manager.Name: "Ready Leader", original.Name: "Ready", clone.Name: "Ready"})
	if after := history(t, manager, "only", "{{.ID}} {{.DesiredState}}"); strings.Join(after, ",") != strings.Join(before, ",") {
		t.Errorf("the original's task has changed from %v to %v", before, after)
	}
}
