package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const mainJobStack = `services:
  site:
    image: ` + testbed.WebV3 + `
    ports: ["8081:80"]
    deploy:
      replicas: 3
      update_config: {monitor: 300ms}
`

// TestMainJob takes three hosts through what every user of a cluster does. It is the only end-to-end test of
// `make test`, so it stays short, and downloads nothing.
func TestMainJob(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 3)
	manager, worker, lost := bed.Host(0), bed.Host(1), bed.Host(2)
	testbed.Must(t, manager.Shoal("swarm", "init"))
	join(t, manager, worker, "worker")
	join(t, manager, lost, "worker")
	runMainJob(t, bed, bed.Hosts(), t.TempDir())
}

// runMainJob needs a manager and two workers, in this order, which run on the hosts of the bed. The manager must be
// able to read dir.
func runMainJob(t *testing.T, bed *testbed.Bed, nodes []*testbed.Host, dir string) {
	manager, worker, lost := nodes[0], nodes[1], nodes[2]
	step := func(name string, test func(t *testing.T)) {
		if !t.Run(name, test) {
			t.FailNow() // Each step builds on the previous one.
		}
	}
	step("list nodes", func(t *testing.T) {
		listsRoles(t, manager, map[string]string{manager.Name: "Ready Leader", worker.Name: "Ready", lost.Name: "Ready"})
	})
	step("create", func(t *testing.T) {
		args := append([]string{"--name", "web", "--publish", "8080:80"}, checkedAtStart...)
		create(t, manager, append(args, testbed.WebV1)...)
		for _, h := range nodes {
			awaitReplicasOfVersion(t, bed.Client(), url(h, "8080"), 1, "v1")
		}
	})
	step("scale", func(t *testing.T) {
		testbed.Must(t, manager.Shoal("service", "scale", "web=3"))
		awaitReplicasOfVersion(t, bed.Client(), url(worker, "8080"), 3, "v1")
	})
	step("update", func(t *testing.T) {
		requests := startLoad(t, bed.Client(), url(worker, "8080"))
		update(t, manager, "--image", testbed.WebV2, "web")
		awaitReplicasOfVersion(t, bed.Client(), url(worker, "8080"), 3, "v2")
		requests.unharmed(t)
	})
	step("stack file", func(t *testing.T) {
		file := filepath.Join(dir, "stack.yml")
		if err := os.WriteFile(file, []byte(mainJobStack), 0o644); err != nil {
			t.Fatal(err)
		}
		testbed.Must(t, manager.Shoal("stack", "deploy", "--resolve-image", "never", "-c", file, "app"))
		awaitReplicasOfVersion(t, bed.Client(), url(worker, "8081"), 3, "v3")
	})
	step("lost host", func(t *testing.T) {
		if n := len(mustLive(t, lost, "app_site")); n != 1 {
			t.Fatalf("%d of 3 tasks run on one of 3 hosts, want 1", n)
		}
		if err := lost.LinkDown(); err != nil {
			t.Fatal(err)
		}
		do(t, bed.Host(2).Crash)
		listsRoles(t, manager, map[string]string{manager.Name: "Ready Leader", worker.Name: "Ready", lost.Name: "Down"})
		awaitReplicasOfVersion(t, bed.Client(), url(worker, "8080"), 3, "v2")
		awaitReplicasOfVersion(t, bed.Client(), url(worker, "8081"), 3, "v3")
	})
}

// awaitReplicasOfVersion waits until n tasks respond at a URL, all with the given version of the test image.
func awaitReplicasOfVersion(t *testing.T, from *testbed.Host, page string, n int, version string) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		seen, err := answers(from, page, n)
		for task, answer := range seen {
			if answer.Version != version {
				return fmt.Errorf("task %s has version %q, want %q", task, answer.Version, version)
			}
		}
		return err
	})
}
