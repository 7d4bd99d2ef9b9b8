package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestNoNeedlessWaits checks that tasks start and stop without waiting for timers that protect nothing.
func TestNoNeedlessWaits(t *testing.T) {
	t.Parallel()
	h, _ := node(t)
	cases := map[string]func(*testing.T){}

	cases["the first health check"] = func(t *testing.T) {
		create(t, h, "--name", "checked", "--health-cmd", "webapp healthcheck", "--health-interval", "1h", "--health-retries", "1",
			"--env", "HEALTHY_AFTER=1s", testbed.WebV1)
		if all := tasks(t, h, "checked"); len(all) != 1 {
			t.Errorf("the early failures have cost %d tasks", len(all))
		}
	}

	sleep := []string{testbed.WebV1, "sleep", "1000"}
	for name, tt := range map[string]struct {
		args     []string
		exitCode int
		// waits is true if the task must get its whole grace period.
		waits bool
	}{
		"ignores": {args: sleep, exitCode: 137},
		"writes":  {args: slices.Concat([]string{"--mount", "src=written,dst=/data"}, sleep), exitCode: 137, waits: true},
		"graced":  {args: slices.Concat([]string{"--stop-grace-period", "2s"}, sleep), exitCode: 137, waits: true},
		"init":    {args: slices.Concat([]string{"--init"}, sleep), exitCode: 143},
		"traps":   {args: []string{testbed.WebV1, "sh", "-c", "trap 'sleep 1; exit 3' TERM; while true; do sleep 0.2; done"}, exitCode: 3},
	} {
		cases["a stop of a task that "+name] = func(t *testing.T) {
			create(t, h, slices.Concat([]string{"--name", name}, tt.args)...)
			container := containerOf(tasks(t, h, name)[0])
			stop := h.Shoal("service", "stop", name)
			testbed.Must(t, stop)
			if got := inspect(t, h, container).State.ExitCode; got != tt.exitCode {
				t.Errorf("the exit code is %d, want %d", got, tt.exitCode)
			}
			if hasWaited := strings.Contains(stop.Stderr, "init: true"); hasWaited != tt.waits {
				t.Errorf("the grace period has expired: %v, want %v:\n%s", hasWaited, tt.waits, stop.Stderr)
			}
		}
	}

	cases["the monitor period of a dependency"] = func(t *testing.T) {
		project := testbed.NewProject(t, h, "levels")
		const service = `{image: %[1]q, deploy: {update_config: {monitor: 300ms}}`
		text := fmt.Sprintf("services: {db: "+service+"}, web: "+service+", depends_on: [db]}}", testbed.WebV1)
		project.Write("compose.yaml", text)
		testbed.Must(t, project.Shoal("up"))
		testbed.Must(t, project.Shoal("compose", "stop"))
		update(t, h, "--detach", "--update-monitor", "1h", "levels_db")
		background(t, h, filepath.Join(t.TempDir(), "log"), nil, "shoal", "compose", "--project-name", "levels", "start")
		testbed.Eventually(t, patience, running(t, h, "levels_web", 1))
	}
	subtestsAtOnce(t, cases)
}

// firstStart checks that PostgreSQL is not ready while it runs the temporary server of its public image's first start, which
// has no TCP port.
func (r real) firstStart(t *testing.T) {
	const script = `export PGDATA=/tmp/data PGHOST=/tmp; initdb --no-sync >/dev/null &&
		pg_ctl start -o "-c listen_addresses='' -k /tmp" && pg_isready && sleep 5 && pg_ctl stop &&
		exec postgres -c 'listen_addresses=*' -k /tmp`
	create(t, r.m, "--name", "first", "--user", "postgres", "--stop-signal", "SIGINT", "--constraint", "node.role==manager",
		"--health-cmd", "pg_isready -h /tmp", "--health-interval", "1h", testbed.Postgres, "sh", "-c", script)
	testbed.Must(t, r.m.Shoal("exec", "first", "pg_isready", "-h", "127.0.0.1"))
	testbed.Must(t, r.m.Shoal("service", "rm", "first"))
}

// mariaDBFirstStart is like firstStart. The public images of MySQL and MariaDB start their temporary server with --skip-networking.
func mariaDBFirstStart(t *testing.T, h *testbed.Host) {
	const script = `options="--no-defaults --user=mysql --datadir=/tmp/data --socket=/tmp/db.sock --innodb-log-file-size=8M"
		mariadb-install-db $options --skip-test-db >/dev/null || exit
		mariadbd $options --skip-networking &
		until mariadb-admin --socket=/tmp/db.sock ping; do sleep 0.2; done
		sleep 5 && mariadb-admin --socket=/tmp/db.sock shutdown && wait && exec mariadbd $options`
	create(t, h, "--name", "first-mariadb", "--constraint", "node.role==manager", "--health-interval", "1h",
		"--health-cmd", "mariadb-admin --socket=/tmp/db.sock ping", "127.0.0.1:9/mariadb", "sh", "-c", script)
	// The server answers a ping even if it refuses the login, so this fails only if nothing listens on the TCP port.
	testbed.Must(t, h.Shoal("exec", "first-mariadb", "mariadb-admin", "--protocol=tcp", "--host=127.0.0.1", "ping"))
	testbed.Must(t, h.Shoal("service", "rm", "first-mariadb"))
}
