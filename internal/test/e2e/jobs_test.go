package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"shoal/internal/test/testbed"
)

// TestJobsRunOnce checks that a job does not run again just because managers or daemons were down. If a job
// ran twice because a host was disconnected, users must be told.
func TestJobsRunOnce(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	manager, worker := bed.Host(0), bed.Host(1)
	testbed.Must(t, manager.Shoal("service", "create", "--no-resolve-image", "--name", "job", "--mode", "replicated-job", "--schedule", "@yearly",
		"--stop-grace-period", "100ms", testbed.WebV1, "sh", "-c", "until [ -e /done ]; do sleep 0.1; done"))
	// start starts a run of the job on the worker, and returns the container of that run.
	start := func() string {
		t.Helper()
		testbed.Must(t, manager.Shoal("node", "update", "--availability", "pause", manager.Name))
		testbed.Must(t, manager.Shoal("service", "run", "-d", "job"))
		container := ""
		testbed.Eventually(t, patience, func() error {
			r := worker.EngineDocker("ps", "-q", "--filter", "name=job")
			if container = strings.TrimSpace(r.Stdout); container == "" {
				return errors.Join(r.Err(), errNotYet)
			}
			return nil
		})
		testbed.Must(t, manager.Shoal("node", "update", "--availability", "active", manager.Name))
		return container
	}
	finish := func(h *testbed.Host, container string) {
		t.Helper()
		testbed.Must(t, h.Exec(t.Context(), nil, container, "touch", "/done"))
	}
	last := func(want string) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			r := manager.Shoal("service", "runs", "--no-trunc", "--format", "{{.Result}} {{len .Tasks}} {{.Error}}", "job")
			if got, _, _ := strings.Cut(r.Stdout, "\n"); !strings.HasPrefix(got, want) {
				return fmt.Errorf("service runs says %q, want %q: %w", got, want, r.Err())
			}
			return nil
		})
	}
	const oneTask = "25" // The number of characters in one task ID.

	// The job finishes while no manager is running. A second service on the same node shows when the node
	// restarts tasks that have exited.
	create(t, manager, "--name", "web", "--constraint", "node.hostname=="+worker.Name, testbed.WebV1)
	web, container := tasks(t, manager, "web"), start()
	do(t, manager.KillShoal)
	testbed.Eventually(t, patience, func() error {
		if log := strings.Join(logLines(t, worker), "\n"); !strings.Contains(log, "session lost") {
			return errNotYet
		}
		return nil
	})
	finish(worker, container)
	crash(t, worker, web[0])
	runs(t, worker, web[0])
	if in := inspect(t, worker, container); in.State.Running || in.State.ExitCode != 0 {
		t.Errorf("the job was started again: %+v", in.State)
	}
	do(t, startShoal(manager))
	last("complete " + oneTask)

	// The worker's daemon stays stopped for so long that the node is marked down.
	container = start()
	do(t, worker.KillShoal)
	last("running " + oneTask + " the daemon on " + worker.Name + " does not respond; the task keeps running there")
	finish(worker, container)
	do(t, startShoal(worker))
	last("complete " + oneTask)

	// The worker is disconnected from the network, so the job runs both on the worker and on another node.
	start()
	if err := worker.LinkDown(); err != nil {
		t.Fatal(err)
	}
	testbed.Eventually(t, patience, func() error {
		r := manager.EngineDocker("ps", "-q", "--filter", "name=job")
		if container = strings.TrimSpace(r.Stdout); container == "" {
			return errors.Join(r.Err(), errNotYet)
		}
		return nil
	})
	last("running")
	if err := worker.LinkUp(); err != nil {
		t.Fatal(err)
	}
	last("running 51 the task on " + worker.Name + " kept running alongside its replacement until ")
	finish(manager, container)
	last("complete 51 the task on " + worker.Name)
}
