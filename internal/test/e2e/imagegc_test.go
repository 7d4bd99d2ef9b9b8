package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestImagesAreRemoved fills a node's disk with images and checks that only unused images are removed. A
// service must keep running and must be able to roll back without a registry, and images that the user pulled
// must be kept.
func TestImagesAreRemoved(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	m, w := bed.Host(0), bed.Host(1)
	do(t, w.StopShoal)
	do(t, w.StopEngine)
	testbed.Must(t, w.Run(t.Context(), "mount", "-t", "tmpfs", "-o", "size=100m,mode=0711", "tmpfs", "/var/lib/docker"))
	do(t, w.StartEngine)
	do(t, startShoal(w))
	testbed.Must(t, m.Shoal("swarm", "init"))
	// Keep no task history, because stopped containers would prevent the removal of their images.
	testbed.Must(t, m.Shoal("swarm", "update", "--task-history-limit", "0"))
	join(t, m, w, "worker")
	registry, err := bed.StartRegistry(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	push := func(name string) string {
		t.Helper()
		ballast := make([]byte, 1<<20)
		_, _ = rand.Read(ballast) // rand.Read never fails.
		if err := os.WriteFile(filepath.Join(dir, "ballast"), ballast, 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM "+testbed.WebV1+"\nCOPY ballast /\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		testbed.Must(t, m.Docker("build", "-q", "-t", "ballast", dir))
		if err := m.Push(t.Context(), "ballast", registry+"/"+name); err != nil {
			t.Fatal(err)
		}
		return registry + "/" + name
	}
	present := func() (names []string) {
		t.Helper()
		for line := range strings.Lines(testbed.Must(t, w.Docker("image", "ls", "--digests", "--format", "{{.Repository}}"))) {
			names = append(names, strings.TrimPrefix(strings.TrimSpace(line), registry+"/"))
		}
		slices.Sort(names)
		return names
	}
	create := func(name, image string) {
		t.Helper()
		testbed.Must(t, m.Shoal("service", "create", "--name", name, "--constraint", "node.role==worker",
			"--update-monitor", "200ms", "--rollback-monitor", "200ms", "--stop-grace-period", "1s", image))
	}

	testbed.Must(t, w.Docker("pull", "-q", push("mine:v1")))
	create("old", push("old:v1"))
	testbed.Must(t, m.Shoal("service", "rm", "old"))
	create("app", push("app:v1"))
	testbed.Must(t, m.Shoal("service", "update", "--image", push("app:v2"), "app"))
	running := ids(t, m, "app")
	if got := fmt.Sprint(present()); got != "[app app mine old]" {
		t.Fatalf("the node has the images %s", got)
	}
	do(t, w.KillShoal) // After a restart, the daemon must still know which images shoal pulled and which images the user pulled.
	do(t, startShoal(w))
	shown(t, func() testbed.Result { return m.Shoal("df", "--filter", "node="+w.Name) }, w.Name, "104.9MB")

	testbed.Must(t, m.Shoal("swarm", "update", "--image-gc", "1%"))
	testbed.Eventually(t, patience, func() error {
		if got := fmt.Sprint(present()); got != "[app app mine]" {
			return fmt.Errorf("the node has the images %s", got)
		}
		return nil
	})
	testbed.Eventually(t, patience, func() error {
		r := w.Shoal("doctor")
		if !strings.Contains(r.Stdout, "containers use 1, services or their last revisions need 1, shoal did not pull 1") {
			return fmt.Errorf("the doctor does not say why the disk stays full:\n%s", r.Stdout)
		}
		if !strings.Contains(r.Stdout, "Largest uses: ") || !strings.Contains(r.Stdout, " images (") {
			return fmt.Errorf("the doctor does not say what fills the disk:\n%s", r.Stdout)
		}
		return nil
	})
	if now := ids(t, m, "app"); fmt.Sprint(now) != fmt.Sprint(running) {
		t.Errorf("tasks were replaced: %v are %v now", running, now)
	}
	if err := bed.StopRegistry(t.Context()); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, m.Shoal("service", "rollback", "--to", "1", "app"))
	contains(t, testbed.Must(t, m.Shoal("service", "ps", "--filter", "desired-state=running", "app")), "app:v1", "Running")
	contains(t, testbed.Must(t, m.Shoal("df", "--services")), "app")
}
