package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// jobsRunOnce checks that a job does not run again just because managers or daemons were down. If a job
// ran twice because a host was disconnected, users must be told.
func jobsRunOnce(t *testing.T, bed *testbed.Bed) {
	manager, worker := bed.Host(0), bed.Host(1)
	testbed.Must(t, manager.Shoal("service", "create", "--no-resolve-image", "--name", "job", "--mode", "replicated-job", "--schedule", "@yearly",
		"--stop-grace-period", "100ms", testbed.WebV1, "sh", "-c", "until [ -e /done ]; do sleep 1; done"))
	// containerOn waits until a host runs a container of the job, and returns that container.
	containerOn := func(h *testbed.Host) (container string) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			all, err := lives(h, "job")
			for _, l := range all {
				container = l.Container
				return nil
			}
			return errors.Join(err, errNotYet)
		})
		return container
	}
	// start starts a run of the job on the worker, and returns the container of that run.
	start := func() string {
		t.Helper()
		testbed.Must(t, manager.Shoal("node", "update", "--availability", "pause", manager.Name))
		testbed.Must(t, manager.Shoal("service", "run", "-d", "job"))
		container := containerOn(worker)
		testbed.Must(t, manager.Shoal("node", "update", "--availability", "active", manager.Name))
		return container
	}
	finish := func(h *testbed.Host, container string) {
		t.Helper()
		testbed.Must(t, h.Exec(t.Context(), nil, container, "touch", "/done"))
		testbed.Eventually(t, patience, func() error {
			if inspect(t, h, container).State.Running {
				return fmt.Errorf("the job's container on %s still runs", h.Name)
			}
			return nil
		})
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
	losesSession(t, worker, manager.KillShoal)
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
	hasRoles(t, manager, map[string]string{manager.Name: "Ready Leader", worker.Name: "Down"})
	last("running " + oneTask + " the daemon on " + worker.Name + " does not respond; the task keeps running there")
	finish(worker, container)
	do(t, startShoal(worker))
	last("complete " + oneTask)

	// The worker is disconnected from the network, so the job runs both on the worker and on another node.
	start()
	if err := worker.LinkDown(); err != nil {
		t.Fatal(err)
	}
	container = containerOn(manager)
	last("running")
	if err := worker.LinkUp(); err != nil {
		t.Fatal(err)
	}
	last("running 51 the task on " + worker.Name + " kept running alongside its replacement until ")
	finish(manager, container)
	last("complete 51 the task on " + worker.Name)
}
