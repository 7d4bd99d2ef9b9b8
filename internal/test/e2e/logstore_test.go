package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// logsOutliveTasks reads the lines of a removed task, and the last lines of a failed task whose node has left.
func logsOutliveTasks(t *testing.T, m, w *testbed.Host) {
	onWorker := "--constraint=node.hostname==" + w.Name
	create(t, m, "--name", "web", onWorker, testbed.WebV1)
	id := tasks(t, m, "web")[0].ID
	testbed.Eventually(t, patience, func() error {
		return w.Run(t.Context(), "sh", "-c", `docker -H unix:///run/docker.sock logs "$0" 2>&1 | grep -q listening`, "web.1."+id).Err()
	})
	testbed.Must(t, m.Shoal("service", "scale", "-d", "web=0"))
	testbed.Eventually(t, patience, func() error {
		if len(tasks(t, m, "web")) > 0 || w.EngineDocker("inspect", "web.1."+id).Err() == nil {
			return errors.New("the task or its container still exists")
		}
		return nil
	})
	shown(t, func() testbed.Result { return m.Shoal("logs", "--grep", "listening", id[:8]) }, "web.1."+id[:6]+"@"+w.Name, "listening on")
	shown(t, func() testbed.Result { return m.Docker("service", "logs", "web") }, "web.1."+id[:12], "listening on")

	// Several tasks fail, because a node does not wait long for the last lines if its engine is slow.
	testbed.Must(t, m.Shoal("service", "create", "-d", "--no-resolve-image", "--name", "crash", "--restart-delay=100ms", onWorker,
		testbed.WebV1, "sh", "-c", "echo panic: boom >&2; exit 2"))
	testbed.Eventually(t, patience, func() error {
		if out := m.Shoal("service", "ps", "--format", "{{.CurrentState}}", "crash").Stdout; strings.Count(out, "Failed") < 3 {
			return fmt.Errorf("the tasks are: %s", out)
		}
		return nil
	})
	testbed.Must(t, w.Shoal("swarm", "leave"))
	r := m.Shoal("logs", "crash")
	contains(t, testbed.Must(t, r), "| panic: boom")
	contains(t, r.Stderr, "log on node "+w.Name+" is incomplete")
	if left, _ := filepath.Glob(filepath.Join(w.DataDir(), "logs", "*")); len(left) > 0 {
		t.Errorf("the node has left, and still has %v", left)
	}
}

// BenchmarkKeepLogs compares the processor time of the whole daemon with that of the engine, while a job writes lines.
// It subtracts the engine's time for the same job without a log driver.
func BenchmarkKeepLogs(b *testing.B) {
	const count = 2_000_000
	h := testbed.Start(b, 1).Host(0)
	testbed.Must(b, h.Shoal("swarm", "init"))
	used := func(program string) time.Duration {
		d, err := h.CPUTime(func(argv []string) bool { return len(argv) > 0 && filepath.Base(argv[0]) == program })
		if err != nil {
			b.Fatal(err)
		}
		return d
	}
	script := fmt.Sprintf(`BEGIN { for (i = 1; i <= %d; i++) printf "level=info msg=\"request handled\" path=/api/orders/%%d status=200 `+
		`took=%%dms trace=%%08x%%08x line=%%d\n", rand()*1e5, rand()*300, rand()*2e9, rand()*2e9, i }`, count)
	run := func(name string, flags ...string) (daemon, engine time.Duration) {
		daemon, engine = used("shoal"), used("dockerd")
		args := append([]string{"service", "create", "-d", "--no-resolve-image", "--mode", "replicated-job", "--name", name}, flags...)
		testbed.Must(b, h.Shoal(append(args, testbed.WebV1, "busybox", "awk", script)...))
		for deadline := time.Now().Add(10 * time.Minute); !strings.Contains(h.Shoal("service", "ps", "--format", "{{.CurrentState}}", name).Stdout, "Complete"); {
			if time.Now().After(deadline) {
				b.Fatal("the job does not complete")
			}
			time.Sleep(time.Second)
		}
		testbed.Must(b, h.Shoal("logs", "--tail", "1", name)) // stores the rest
		return used("shoal") - daemon, used("dockerd") - engine
	}
	_, baseline := run("baseline", "--log-driver", "none")
	for i := 0; b.Loop(); i++ {
		name := fmt.Sprint("noisy", i)
		daemon, engine := run(name, "--log-driver", "json-file", "--log-opt", "max-size=10m", "--log-opt", "max-file=3")
		b.ReportMetric(daemon.Seconds(), "daemon-cpu-s")
		b.ReportMetric((engine - baseline).Seconds(), "json-file-cpu-s")
		if r := h.Shoal("logs", "--grep", "000$", name); r.Stderr != "" || len(lines(r.Stdout)) != count/1000 {
			b.Errorf("%d of every thousandth line are stored: %s", len(lines(r.Stdout)), r.Stderr)
		}
	}
}
