package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	nestedVolumeImage = "127.0.0.1:9/declares-volume:1"
	keptRows          = "/data/inner/rows"
)

func addNestedVolumeImage(t *testing.T, h *testbed.Host) {
	t.Helper()
	testbed.Must(t, h.EngineDocker("create", "--name", "base", testbed.WebV1))
	testbed.Must(t, h.EngineDocker("commit", "--change", "VOLUME /data/inner", "base", nestedVolumeImage))
}

// keptVolume waits until a service mounts a volume at /data/inner, and returns the source of that mount.
func keptVolume(t *testing.T, h *testbed.Host, service string) (source string) {
	t.Helper()
	const format = `{{range .Spec.TaskTemplate.ContainerSpec.Mounts}}{{if eq .Target "/data/inner"}}{{.Source}}{{end}}{{end}}`
	testbed.Eventually(t, patience, func() error {
		source = strings.TrimSpace(h.Shoal("service", "inspect", "--format", format, service).Stdout)
		if source == "" {
			return fmt.Errorf("service %s has no volume at /data/inner", service)
		}
		return nil
	})
	return source
}

// TestImageVolumeIsAdopted checks that the anonymous volume of a task of the last release is adopted without a restart,
// and that its data survives updates, the removal of the task's history, a move and the removal of the stack.
func TestImageVolumeIsAdopted(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1, testbed.WithBinary(buildReleased(t)))
	m, worker := bed.Host(0), bed.Host(1)
	addNestedVolumeImage(t, m)
	addNestedVolumeImage(t, worker)
	file := filepath.Join(t.TempDir(), "stack.yml")
	deploy := func(release int, labels string) testbed.Result {
		t.Helper()
		const stack = `services:
  db: {image: "%s", environment: {RELEASE: "%d"}, volumes: ["data:/data"], deploy: {labels: {%s}, update_config: {monitor: 300ms}}}
volumes: {data: {}}`
		if err := os.WriteFile(file, fmt.Appendf(nil, stack, nestedVolumeImage, release, labels), 0o600); err != nil {
			t.Fatal(err)
		}
		return m.Shoal("stack", "deploy", "--resolve-image", "never", "-c", file, "shop")
	}
	hasRows := func() {
		t.Helper()
		contains(t, testbed.Must(t, m.Shoal("exec", "shop_db", "cat", keptRows)), "first")
	}
	upgrade := func(h *testbed.Host) {
		t.Helper()
		do(t, h.StopShoal)
		h.Install(testbed.Binary(t))
		do(t, startShoal(h))
	}
	testbed.Must(t, m.Shoal("swarm", "update", "--task-history-limit", "0"))
	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", m.Name))
	testbed.Must(t, deploy(1, ""))
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", m.Name))
	testbed.Must(t, m.Shoal("exec", "shop_db", "--", "sh", "-c", "echo first >"+keptRows))
	running := mustLive(t, worker, "shop_db")

	upgrade(m)
	volumeIs(t, m, "shop_data", func(s api.VolumeStatus) bool { return s.State == "ready" })
	refused(t, m.Shoal("service", "update", "--force", "shop_db"), "without its data at /data/inner", "upgrade shoal on node "+worker.Name)
	passphrase, target := filepath.Join(t.TempDir(), "passphrase"), t.TempDir()
	if err := os.WriteFile(passphrase, []byte("long enough for a test\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	backUp := func() testbed.Result {
		return m.Shoal("backup", "save", "--all", "--passphrase-file", passphrase, target)
	}
	refused(t, backUp(), "the data of service shop_db at /data/inner")

	upgrade(worker)
	volume := keptVolume(t, m, "shop_db")
	volumeIs(t, m, volume, func(s api.VolumeStatus) bool { return s.State == "ready" })
	testbed.Must(t, backUp())
	testbed.Must(t, deploy(1, ""))
	untouched(t, worker, "shop_db", running)

	testbed.Must(t, deploy(2, `shoal.before: "`+keptRows+`", shoal.before.entrypoint: cat`))
	hasRows()
	testbed.Must(t, m.Shoal("volume", "move", "--all", "shop_data", m.Name))
	hasRows()
	testbed.Must(t, m.Shoal("stack", "rm", "--detach=false", "shop"))
	testbed.Must(t, deploy(3, ""))
	hasRows()
	testbed.Must(t, m.Shoal("exec", "shop_db", "rm", keptRows))
	testbed.Must(t, m.Shoal("backup", "restore", "--stack", "shop", "--force", "--passphrase-file", passphrase, target))
	hasRows()
}

// TestVolumeOfUnreadImageIsKept checks a Compose project whose image arrives only after the deployment.
func TestVolumeOfUnreadImageIsKept(t *testing.T) {
	t.Parallel()
	h := swarmOf(t, 1, 0).Host(0)
	file := filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.WriteFile(file, []byte("services: {db: {image: '"+nestedVolumeImage+"'}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, h.Shoal("stack", "deploy", "--compose", "--detach", "-c", file, "shop"))
	testbed.Eventually(t, patience, func() error {
		if tasks := h.Shoal("service", "ps", "shop_db").Stdout; !strings.Contains(tasks, "Rejected") {
			return fmt.Errorf("no task has tried to pull the image: %s", tasks)
		}
		return nil
	})
	addNestedVolumeImage(t, h)
	source := keptVolume(t, h, "shop_db")
	volumeIs(t, h, strings.Replace(source, api.EverySlot, "1", 1), func(s api.VolumeStatus) bool { return s.State == "ready" })
	testbed.Must(t, h.Shoal("up", "-p", "shop", "-f", file))
	testbed.Must(t, h.Shoal("exec", "shop_db", "--", "sh", "-c", "echo first >"+keptRows))
	testbed.Must(t, h.Shoal("service", "update", "--force", "shop_db"))
	contains(t, testbed.Must(t, h.Shoal("exec", "shop_db", "cat", keptRows)), "first")
}
