package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestBackup simulates the permanent loss of the only manager, and restores a backup on a new machine. Tasks
// on the worker keep running, and the other tasks are replaced. When the lost manager comes back with its old
// state, no node connects to it until an administrator explicitly chooses that state.
func TestBackup(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 3)
	lost, worker, fresh := bed.Host(0), bed.Host(1), bed.Host(2)
	testbed.Must(t, lost.Shoal("swarm", "init"))
	join(t, lost, worker, "worker")
	dir := t.TempDir()
	file, secret, wrong := filepath.Join(dir, "cluster.backup"), filepath.Join(dir, "passphrase"), filepath.Join(dir, "wrong")
	for path, text := range map[string]string{secret: "correct horse\n", wrong: "battery staple\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	testbed.Must(t, lost.RunInput(t.Context(), strings.NewReader("sesame"), "shoal", "secret", "create", "door", "-"))
	create(t, lost, "--name", "web", "--replicas", "4", "--publish", "8080:80", "--secret", "door", "--env", "TASK={{.Task.ID}}", testbed.WebV1)
	contains(t, testbed.Must(t, lost.Shoal("backup", "save", "--passphrase-file", secret, file)), "2 nodes", "1 service", "1 secret")
	testbed.Must(t, lost.Shoal("swarm", "update", "--backup-every", "24h"))
	contains(t, lost.Shoal("doctor", "--all").Stdout, "was backed up")
	refused(t, worker.Shoal("backup", "save", "--passphrase-file", secret, file), "Worker nodes can't be used")
	refused(t, worker.Shoal("backup", "restore", "--passphrase-file", secret, file), "shoal swarm leave --force")

	before := map[string]string{} // container IDs, keyed by task ID
	for _, task := range tasks(t, lost, "web") {
		if id := containerOf(task); task.NodeID == nodeID(t, worker) {
			before[task.ID] = id
		}
	}
	if len(before) == 0 {
		t.Fatal("the worker has no tasks")
	}
	live := mustLive(t, worker, "web")
	refused(t, fresh.Shoal("backup", "restore", "--passphrase-file", secret, file), "manager "+lost.Name+" leads it at "+lost.IP.String(), "--force")
	refused(t, fresh.Shoal("node", "ls"), "not a swarm manager")
	hasRoles(t, lost, map[string]string{lost.Name: "Ready Leader", worker.Name: "Ready"})
	untouched(t, worker, "web", live)
	if err := lost.LinkDown(); err != nil {
		t.Fatal(err)
	}
	do(t, lost.Crash)
	refused(t, fresh.Shoal("backup", "restore", "--passphrase-file", wrong, file), "wrong passphrase")
	testbed.Must(t, fresh.Run(t.Context(), "sh", "-c", "mkdir -p /var/lib/shoal/logs && touch /var/lib/shoal/logs/kept"))
	contains(t, testbed.Must(t, fresh.Shoal("backup", "restore", "--passphrase-file", secret, file)), "and replaces "+lost.Name, "shoal swarm join --token")
	if _, err := os.Stat(filepath.Join(fresh.DataDir(), "logs", "kept")); err != nil {
		t.Errorf("the restore has deleted the stored logs: %v", err)
	}

	hasRoles(t, fresh, map[string]string{fresh.Name: "Ready Leader", worker.Name: "Ready"})
	testbed.Eventually(t, patience, running(t, fresh, "web", 4))
	known(t, fresh, fresh, worker)
	now := ids(t, fresh, "web")
	for task, container := range before {
		if now[task] != container {
			t.Errorf("task %s of the worker was replaced: %v", task, now)
		}
	}
	for _, h := range []*testbed.Host{worker, fresh} {
		testbed.Eventually(t, patience, func() error {
			seen := map[string]bool{}
			for range 32 {
				got, err := bed.Client().Get(url(h, "8080"))
				if err != nil {
					return err
				}
				seen[got.Task] = true
			}
			if len(seen) != 4 {
				return fmt.Errorf("by way of %s: %d of 4 tasks answer", h.Name, len(seen))
			}
			return nil
		})
	}
	restart(t, fresh)
	hasRoles(t, fresh, map[string]string{fresh.Name: "Ready Leader", worker.Name: "Ready"})

	t.Run("the lost manager comes back", func(t *testing.T) { comesBack(t, lost, worker, fresh) })
	t.Run("the old state is wanted", func(t *testing.T) { isWanted(t, lost, worker, fresh) })
}

// comesBack starts a lost manager again, after a backup was restored on another host.
func comesBack(t *testing.T, lost, worker, restored *testbed.Host) {
	before, planned := mustLive(t, worker, "web"), ids(t, restored, "web")
	if err := lost.LinkUp(); err != nil {
		t.Fatal(err)
	}
	do(t, lost.Boot)
	refusedEventually(t, lost, "has an old state of the cluster", "service", "scale", "web=1")
	refused(t, lost.Shoal("node", "ls"), "shoal swarm leave --force", "shoal swarm init --force-new-cluster")
	contains(t, lost.Shoal("doctor").Stdout, "the nodes now use that manager")
	contains(t, strings.Join(logLines(t, lost), "\n"), "has an old state of the cluster")

	// After a restart the worker looks for a manager again, while both the old and the restored manager are
	// reachable.
	restart(t, worker)
	hasRoles(t, restored, map[string]string{restored.Name: "Ready Leader", worker.Name: "Ready"})
	restart(t, lost) // The old manager must still know after a restart that its state is outdated.
	refusedEventually(t, lost, "has an old state of the cluster", "service", "rm", "web")
	untouched(t, worker, "web", before)
	if now := ids(t, restored, "web"); !maps.Equal(now, planned) {
		t.Errorf("tasks were replaced: %v, before %v", now, planned)
	}
}

// isWanted forces the cluster back to the old manager's state, and rejoins the restored manager to that
// cluster as a worker.
func isWanted(t *testing.T, old, worker, restored *testbed.Host) {
	testbed.Must(t, old.Shoal("swarm", "init", "--force-new-cluster"))
	hasRoles(t, old, map[string]string{old.Name: "Ready Leader", worker.Name: "Ready"})
	refusedEventually(t, restored, "has an old state of the cluster", "node", "ls")
	testbed.Must(t, restored.Shoal("swarm", "leave", "--force"))
	join(t, old, restored, "worker")
	hasRoles(t, old, map[string]string{old.Name: "Ready Leader", worker.Name: "Ready", restored.Name: "Ready"})
	testbed.Eventually(t, patience, running(t, old, "web", 4))
}
