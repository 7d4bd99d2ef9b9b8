package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestCrashReportAndCleanup reads the log of a crashed task with the command from the report, and removes the project.
func TestCrashReportAndCleanup(t *testing.T) {
	t.Parallel()
	h := swarmOf(t, 1, 0).Host(0)
	file := filepath.Join(t.TempDir(), "compose.yaml")
	up := func(script string) testbed.Result {
		t.Helper()
		text := "services: {web: {image: '" + testbed.WebV1 + "', restart: always, stop_grace_period: 1s, volumes: ['data:/data'], " +
			"entrypoint: [sh, -c, '" + script + "']}}\nvolumes: {data: {}}"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return h.Shoal("up", "-p", "shop", "-f", file, "--pull", "never")
	}
	testbed.Must(t, up("sleep 1000"))
	failed := up("echo no URL; " + strings.Repeat(`echo "  at run"; `, 20) + `echo "  at main"; exit 1`)
	refused(t, failed, "| no URL", "full log: shoal service logs")
	logs := h.Shoal(strings.Fields(regexp.MustCompile(`service logs \w+`).FindString(failed.Stderr))...)
	contains(t, logs.Stdout, "no URL", "at main")

	testbed.Must(t, h.Shoal("down", "-p", "shop", "-f", file))
	down := h.Shoal("down", "-p", "shop", "-f", file, "--volumes")
	testbed.Must(t, down)
	contains(t, down.Stdout, "Removing volume shop_data")
	if strings.Contains(down.Stderr, "Nothing found") {
		t.Errorf("down --volumes printed %q", down.Stderr)
	}
}
