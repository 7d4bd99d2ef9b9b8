package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestManagerAndWorker injects faults into a cluster of one manager and one worker. Each subtest starts with two ready
// nodes and no services.
func TestManagerAndWorker(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	manager, worker := bed.Host(0), bed.Host(1)
	for _, c := range []struct {
		name string
		test func(*testing.T, *testbed.Bed)
	}{
		{"no managers", noManagers},
		{"jobs run once", jobsRunOnce},
		{"the engine is unavailable", engineAway}, // This subtest is the last, because the engine stays off if it is skipped.
	} {
		removeServices(t, bed)
		hasRoles(t, manager, map[string]string{manager.Name: "Ready Leader", worker.Name: "Ready"})
		if !t.Run(c.name, func(t *testing.T) { c.test(t, bed) }) {
			return
		}
	}
}

// removeServices removes all services through the first host, and waits until no host has a container of a task.
func removeServices(t *testing.T, bed *testbed.Bed) {
	t.Helper()
	api := dialed(t, bed.Host(0).API)
	services, err := api.ServiceList(t.Context(), swarm.ServiceListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range services {
		if err := api.ServiceRemove(t.Context(), s.ID); err != nil {
			t.Fatal(err)
		}
	}
	for _, h := range bed.Hosts() {
		testbed.Eventually(t, patience, func() error { return onlyThese(h, nil) })
	}
}

// losesSession injects a fault into the manager, and waits until the worker has noticed that the manager is unavailable.
// The worker leaves tasks that exit before then for the managers to handle.
func losesSession(t *testing.T, worker *testbed.Host, fault func(context.Context) error) {
	t.Helper()
	losses := func() int { return strings.Count(strings.Join(logLines(t, worker), "\n"), "session lost") }
	before := losses()
	do(t, fault)
	testbed.Eventually(t, patience, func() error {
		if losses() == before {
			return fmt.Errorf("%s has not lost its session", worker.Name)
		}
		return nil
	})
}

// noManagers simulates the failure of the only manager's host. The worker's tasks must keep running,
// crashed tasks must be restarted, and restarting the worker's daemon must change nothing. When the manager
// comes back, it must find the same tasks as before.
func noManagers(t *testing.T, bed *testbed.Bed) {
	manager, worker := bed.Host(0), bed.Host(1)
	create(t, manager, "--name", "web", "--replicas", "2", "--publish", "8080:80", "--constraint", "node.role==worker", testbed.WebV1)
	create(t, manager, "--name", "once", "--restart-condition", "none", "--constraint", "node.role==worker", testbed.WebV1)
	testbed.Eventually(t, patience, running(t, manager, "web", 2))
	testbed.Eventually(t, patience, running(t, manager, "once", 1))
	web, once := tasks(t, manager, "web"), tasks(t, manager, "once")
	page := url(worker, "8080")
	// A container counts as running before its server is listening, so retry the requests.
	serve := func() error {
		_, err := answers(bed.Client(), page, 2)
		return err
	}
	testbed.Eventually(t, patience, serve)

	// Disconnect the network too: a host without power does not respond at all, but the kernel of a crashed
	// test host still would.
	losesSession(t, worker, func(ctx context.Context) error { return errors.Join(manager.LinkDown(), manager.Crash(ctx)) })
	crash(t, worker, web[0], once[0])
	runs(t, worker, web[0])
	testbed.Eventually(t, patience, serve)

	before := mustLive(t, worker, "web")
	do(t, worker.KillShoal)
	killed := inspect(t, worker, containerOf(web[1])).State.StartedAt
	crashWithoutDaemon(t, worker, web[1])
	do(t, startShoal(worker))
	testbed.Eventually(t, patience, func() error {
		if inspect(t, worker, containerOf(web[1])).State.StartedAt == killed {
			return errors.New("the killed container was not started again")
		}
		return nil
	})
	runs(t, worker, web[1])
	if now := mustLive(t, worker, "web"); now[web[0].ID] != before[web[0].ID] {
		t.Errorf("a restart of the daemon touched a container: %v, was %v", now, before)
	}
	testbed.Eventually(t, patience, serve)
	if in := inspect(t, worker, containerOf(once[0])); in.State.Running {
		t.Error("a container was started again against its restart policy")
	}
	before = mustLive(t, worker, "web")

	if err := manager.LinkUp(); err != nil {
		t.Fatal(err)
	}
	do(t, manager.StartEngine)
	do(t, startShoal(manager))
	testbed.Eventually(t, patience, func() error { return told(manager, worker, web) })
	untouched(t, worker, "web", before)
	says(t, manager, "once", "Failed", "task: non-zero exit")
	if got := history(t, manager, "web", "{{.ID}}"); len(got) != len(web) {
		t.Errorf("tasks of web are %v, want the %d there were", got, len(web))
	}
}

// crash kills containers, so that their tasks fail.
func crash(t *testing.T, h *testbed.Host, of ...swarm.Task) {
	t.Helper()
	for _, task := range of {
		testbed.Must(t, h.EngineDocker("kill", containerOf(task)))
	}
}

// crashWithoutDaemon kills a task's process. "docker kill" would wait for 90 seconds, because the engine retries each
// call to the network driver of a daemon that is not running. Only soak runs wait until the engine has given up.
func crashWithoutDaemon(t *testing.T, h *testbed.Host, task swarm.Task) {
	t.Helper()
	if os.Getenv("SHOAL_SOAK") != "" {
		crash(t, h, task)
		return
	}
	pid := strconv.Itoa(inspect(t, h, containerOf(task)).State.Pid)
	testbed.Must(t, h.Run(t.Context(), "sh", "-c", "kill -9 $0; while [ -e /proc/$0 ]; do sleep 0.1; done", pid))
}

// runs waits until a task's original container runs again.
func runs(t *testing.T, h *testbed.Host, task swarm.Task) {
	t.Helper()
	testbed.Eventually(t, patience, func() error {
		if in := inspect(t, h, containerOf(task)); !in.State.Running || in.RestartCount != 0 {
			return fmt.Errorf("container of task %s: %+v", task.ID, in.State)
		}
		return nil
	})
}

// told returns an error unless the manager knows that the given tasks are running and were restarted once.
func told(manager, worker *testbed.Host, want []swarm.Task) error {
	api, err := manager.API()
	if err != nil {
		return err
	}
	defer api.Close()
	engine, err := worker.Engine()
	if err != nil {
		return err
	}
	defer engine.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, task := range want {
		now, _, err := api.TaskInspectWithRaw(ctx, task.ID)
		if err != nil {
			return err
		}
		in, err := engine.ContainerInspect(ctx, containerOf(task))
		if err != nil {
			return err
		}
		st := now.Status
		if st.State != swarm.TaskStateRunning || st.ContainerStatus.PID != in.State.Pid || !strings.Contains(st.Message, "restarted once") {
			return fmt.Errorf("the manager knows of task %s: %+v %+v; its process is %d", task.ID, st, st.ContainerStatus, in.State.Pid)
		}
	}
	return nil
}

// TestStandaloneAfterReboot covers the case in which the engine tries to start a standalone container with
// restart policy "always" before the shoal daemon is running, or while the manager is locked. The container
// must start as soon as it can get an IP address.
func TestStandaloneAfterReboot(t *testing.T) {
	t.Parallel()
	h := testbed.Start(t, 1).Host(0)
	testbed.Must(t, h.Shoal("swarm", "init", "--autolock"))
	key := unlockKey(t, h)
	testbed.Must(t, h.Shoal("network", "create", "--driver", "overlay", "--attachable", "shared"))
	testbed.Must(t, h.Docker("run", "-d", "--name", "lasting", "--restart", "always", "--network", "shared", testbed.WebV1))
	for name, reboot := range map[string]func(context.Context) error{
		"engine first": func(ctx context.Context) error {
			return errors.Join(h.StopShoal(ctx), h.Crash(ctx), h.StartEngine(ctx), h.StartShoal(ctx))
		},
		"daemon first": func(ctx context.Context) error { return errors.Join(h.Crash(ctx), h.Boot(ctx)) },
	} {
		do(t, reboot)
		hasState(t, h, "locked")
		if in := inspect(t, h, "lasting"); in.State.Running || in.State.Error == "" {
			t.Fatalf("%s: a container has an address of a locked manager: %+v", name, in.State)
		}
		testbed.Must(t, unlock(t, h, key))
		testbed.Eventually(t, patience, func() error {
			if in := inspect(t, h, "lasting"); !in.State.Running {
				return fmt.Errorf("%s: the container is %s: %s", name, in.State.Status, in.State.Error)
			}
			return nil
		})
	}
}
