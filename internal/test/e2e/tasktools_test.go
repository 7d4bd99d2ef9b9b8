package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// taskTools uses port-forward, cp and debug through a manager that is not the leader, on a task without a network.
func taskTools(t *testing.T, leader, h *testbed.Host) {
	testbed.Eventually(t, patience, func() error { // The label is refused until the new node has reported its features.
		return h.Shoal("service", "create", "-d", "--no-resolve-image", "--name", "web", "--constraint", "node.hostname=="+leader.Name,
			"--label", "shoal.network-mode=none", "--user", "nobody", "--cap-drop", "ALL", "--env", "PORT=8000", "--update-monitor", "1s",
			"--mount", "type=tmpfs,target=/cache", testbed.WebV1).Err()
	})
	dir := t.TempDir()
	log := filepath.Join(dir, "log")

	background(t, h, log, nil, "shoal", "port-forward", "web", "8080:8000")
	expectVersion := func(want string) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			if got, err := ask(h.HTTP(), "http://127.0.0.1:8080/"); got != want {
				output, _ := os.ReadFile(log)
				return fmt.Errorf("version %q, %v; port-forward printed: %s", got, err, output)
			}
			return nil
		})
	}
	expectVersion("v1")
	refused(t, h.Shoal("port-forward", "web", "8080"), "local port 8080", "in use")
	refused(t, h.Shoal("port-forward", "webb", "8081"), "Did you mean 'web'?")
	update(t, h, "--image", testbed.WebV2, "web")
	expectVersion("v2")

	testbed.Must(t, h.Run(t.Context(), "sh", "-ec", `cd "$0"; mkdir -m 755 sent; seq 500000 >sent/numbers; chmod 644 sent/numbers
		shoal cp sent web:/data; shoal cp web.1:/data received; cmp sent/numbers received/numbers`, dir))
	contains(t, testbed.Must(t, h.Shoal("exec", "web", "--", "tail", "-1", "/data/numbers")), "500000")
	refused(t, h.Shoal("cp", log, "web:/cache"), "in-memory file system /cache")
	refused(t, h.Shoal("cp", "web:/missing", dir), "/missing does not exist")

	debug := []string{"shoal", "debug", "web", "--image", testbed.WebV1, "--", "sh", "-c"}
	r := h.Run(t.Context(), append(debug, "tail -1 $TASK_ROOT/data/numbers; netstat -ltn; grep CapBnd /proc/self/status; exit 7")...)
	if r.Code != 7 || missing(r.Stdout, "500000", ":8000", "CapBnd:\t0000000000000000") != "" {
		t.Errorf("debug: %+v", r)
	}
	refused(t, h.Shoal("debug", "web", "--image", testbed.WebV1, "--privileged", "--", "true"), "--allow-privileged")
	shown(t, func() testbed.Result { return h.Shoal("audit") }, "port-forward", "port 8000", "to /data", "debug")

	expectDebugContainers := func(want int, flags string) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			if got := lines(testbed.Must(t, leader.EngineDocker("ps", flags, "--filter", "label=com.shoal.debug"))); len(got) != want {
				return fmt.Errorf("debug containers %q, want %d", got, want)
			}
			return nil
		})
	}
	t.Run("killed client", func(t *testing.T) { // The end of the subtest kills the client.
		background(t, h, log, nil, append(debug, "sleep 1000")...)
		shown(t, func() testbed.Result { return h.Shoal("exec", "web", "ps") }, "sleep 1000")
	})
	expectDebugContainers(0, "-aq")
	background(t, h, log, nil, append(debug, "sleep 1000")...)
	expectDebugContainers(1, "-q")
	if err := leader.KillShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := leader.StartShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	expectDebugContainers(0, "-aq")
	expectVersion("v2")
}
