package e2e

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestTaskFails tests tasks that are stopped, are killed, cannot start or become unhealthy, on one node.
func TestTaskFails(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	t.Run("grace period", func(t *testing.T) { gracePeriod(t, h, outside) }) // This part needs a node without other tasks.
	create(t, h, "--name", "web", "--replicas", "2", "--publish", "8081:80", "--restart-delay", "100ms", testbed.WebV1)
	t.Run("container lost", func(t *testing.T) { containerLost(t, h, outside) })
	t.Run("causes", func(t *testing.T) { failureCauses(t, h, outside) })
	t.Run("unhealthy", func(t *testing.T) { becomesUnhealthy(t, h, outside) })
}

// failureCauses checks that the error of a failed task describes the cause in one line, for every kind of
// failure, and that the tasks of the service "web" are not affected.
func failureCauses(t *testing.T, h, outside *testbed.Host) {
	good := ids(t, h, "web")
	served(t, outside, url(h, "8081"), 2)
	l := startLoadEvery(t, outside, url(h, "8081"), longLoadInterval)

	launch := func(name string, args ...string) {
		t.Helper()
		testbed.Must(t, h.Shoal(append([]string{"service", "create", "-d", "--no-resolve-image", "--name", name}, args...)...))
	}
	launch("noimage", testbed.Web+":none")
	launch("nocommand", testbed.WebV1, "/bin/none", "at", "all")
	launch("crash", "--env", "CRASH_AFTER=100ms", testbed.WebV1)
	launch("once", "--restart-condition", "none", testbed.WebV1, "sh", "-c", "exit 3")
	launch("sick", "--env", "HEALTH=fail", "--publish", "8083:80", "--health-cmd", "webapp healthcheck",
		"--health-interval", "300ms", "--health-retries", "2", testbed.WebV1)

	says(t, h, "noimage", "noimage.1", "Rejected", "No such image: "+testbed.Web+":none")
	says(t, h, "nocommand", "nocommand.1", "Failed", "/bin/none", "no such file or directory")
	says(t, h, "crash", "crash.1", "Failed", "task: non-zero exit (1)")
	says(t, h, "once", "once.1", "Failed", "task: non-zero exit (3)")
	says(t, h, "sick", "sick.1", "Failed", "unhealthy container")
	for name, why := range map[string]string{"noimage": "No such image", "nocommand": "/bin/none", "crash": "exit (1)", "sick": "unhealthy"} {
		// The growing delay before a restart must be shown, with its reason.
		says(t, h, name, "restart ", " waits until ", " UTC after ", " failures in a row: ", why)
	}
	for _, line := range history(t, h, "noimage", "{{.Error}}") {
		if strings.Contains(line, "\n") || len(line) > 240 {
			t.Errorf("an error of more than a line: %q", line)
		}
	}
	if n := len(history(t, h, "once", "{{.ID}}")); n != 1 {
		t.Errorf("a task that was not to be restarted has %d", n)
	}
	if err := reach(outside, h.IP.String()+":8083"); err == nil {
		t.Error("a task that was never healthy answers")
	}
	l.unharmed(t)
	if after := ids(t, h, "web"); !maps.Equal(good, after) {
		t.Errorf("tasks of another service were replaced: %v, before %v", after, good)
	}
	// The crashing service has a running task for a moment now and then, so retry until it shows 0/1.
	shown(t, func() testbed.Result { return h.Shoal("service", "ls", "--format", "{{.Name}} {{.Replicas}}") }, "web 2/2", "noimage 0/1", "crash 0/1")

	// Once the cause of the failure is fixed, the task must start automatically. An update must not wait for
	// the restart backoff.
	testbed.Must(t, h.EngineDocker("tag", testbed.WebV1, testbed.Web+":none"))
	testbed.Must(t, h.Shoal("service", "rm", "nocommand", "sick")) // Their restarts would cost processor time during the wait.
	testbed.Must(t, h.Shoal("service", "update", "--update-monitor", "300ms", "--env-rm", "CRASH_AFTER", "crash"))
	if err := running(t, h, "crash", 1)(); err != nil {
		t.Error(err)
	}
	testbed.Eventually(t, patience, running(t, h, "noimage", 1))
}

// containerLost checks that a container that is stopped, killed or removed outside of shoal is replaced, and that its
// task reports what happened. It uses the service "web".
func containerLost(t *testing.T, h, outside *testbed.Host) {
	for _, c := range []struct {
		do    []string
		words []string
	}{
		{[]string{"rm", "-f"}, []string{"Failed", "container was removed outside of shoal"}},
		{[]string{"kill"}, []string{"Failed", "task: non-zero exit (137)"}},
		{[]string{"stop"}, []string{"Failed", "container was stopped outside of shoal"}}, // the container exits with code 0
	} {
		before := ids(t, h, "web")
		victim := tasks(t, h, "web")[0]
		testbed.Must(t, h.EngineDocker(append(c.do, containerOf(victim))...))
		testbed.Eventually(t, patience, func() error {
			if _, still := ids(t, h, "web")[victim.ID]; still {
				return fmt.Errorf("after %s: task %s is still wanted", c.do[0], victim.ID)
			}
			return running(t, h, "web", 2)()
		})
		says(t, h, "web", append(c.words, fmt.Sprintf("web.%d", victim.Slot))...)
		for task, id := range ids(t, h, "web") {
			if was, known := before[task]; known && was != id {
				t.Errorf("after %s: task %s has another container", c.do[0], task)
			}
		}
		for _, task := range tasks(t, h, "web") {
			if before[task.ID] == "" && task.Slot != victim.Slot {
				t.Errorf("after %s: slot %d has a new task, too", c.do[0], task.Slot)
			}
		}
		served(t, outside, url(h, "8081"), 2)
	}
}

// becomesUnhealthy checks that a task gets connections only while it is healthy, and is replaced once it is unhealthy.
func becomesUnhealthy(t *testing.T, h, outside *testbed.Host) {
	args := append([]string{"-d", "--name", "checked", "--replicas", "2", "--publish", "8082:80", "--env", "HEALTHY_AFTER=1500ms"}, healthy...)
	// The start period ends with the first successful check, so a slow start never counts as a failure.
	create(t, h, append(args, "--health-start-period", "1h", "--restart-delay", "100ms", testbed.WebV1)...)
	testbed.Eventually(t, patience, func() error {
		for _, task := range tasks(t, h, "checked") {
			if task.Status.State != swarm.TaskStateStarting {
				return fmt.Errorf("task %s is %s", task.ID, task.Status.State)
			}
		}
		return nil
	})
	if err := reach(outside, h.IP.String()+":8082"); err == nil {
		t.Error("tasks that are not healthy yet answer")
	}
	testbed.Eventually(t, patience, running(t, h, "checked", 2))
	both := served(t, outside, url(h, "8082"), 2)

	// A request through the routing mesh makes one task unhealthy.
	a, err := outside.Get(url(h, "8082") + "health/fail")
	if err != nil || both[a.Task].Task == "" {
		t.Fatalf("%v, %v", a, err)
	}
	said := says(t, h, "checked", "Failed", "unhealthy container")
	t.Log(said)
	testbed.Eventually(t, patience, running(t, h, "checked", 2))
	testbed.Eventually(t, patience, func() error {
		now, err := answers(outside, url(h, "8082"), 2)
		if _, still := now[a.Task]; still {
			return fmt.Errorf("the task that fell ill answers")
		}
		return err
	})
}

// gracePeriod checks that a task gets its stop signal and its stop grace period. A task that ignores the signal
// must be killed when the grace period ends.
func gracePeriod(t *testing.T, h, outside *testbed.Host) {
	create(t, h, "--name", "slow", "--publish", "8080:80", "--stop-grace-period", "20s", testbed.WebV1)
	create(t, h, "--name", "deaf", "--env", "IGNORE_TERM=1", "--stop-grace-period", "1s", testbed.WebV1)
	served(t, outside, url(h, "8080"), 1)
	container := anyTask(t, h, "slow").id

	// A request that is in progress when its task is stopped must be completed.
	// Meanwhile the task must get no new connections.
	type result struct {
		testbed.Answer
		error
	}
	answered := make(chan result, 1)
	go func() {
		a, err := outside.Get(url(h, "8080") + "slow?ms=3000")
		answered <- result{a, err}
	}()
	testbed.Eventually(t, patience, func() error { return connected(h, "8080") })
	testbed.Must(t, h.Shoal("service", "rm", "slow"))
	testbed.Eventually(t, patience, func() error {
		if err := reach(outside, h.IP.String()+":8080"); err == nil {
			return fmt.Errorf("a task that is being stopped gets new connections")
		}
		return nil
	})
	if a := <-answered; a.error != nil || a.Code != 200 || a.Hostname != container[:12] {
		t.Errorf("the request under way got %+v, %v", a.Answer, a.error)
	}

	begin := time.Now()
	testbed.Must(t, h.Shoal("service", "rm", "deaf"))
	testbed.Eventually(t, patience, func() error {
		if all := containers(t, h, "com.docker.swarm.service.name"); len(all) != 0 {
			return fmt.Errorf("containers remain: %v", all)
		}
		return nil
	})
	if took := time.Since(begin); took < time.Second {
		t.Errorf("a task that ignores its stop signal was gone after %s", took)
	}
}

// connected returns an error unless the node's conntrack table has an established connection to a published port.
func connected(h *testbed.Host, port string) error {
	r := h.Run(context.Background(), "conntrack", "-L", "-p", "tcp", "--dport", port, "--state", "ESTABLISHED")
	if !strings.Contains(r.Stdout, "dport="+port) {
		return fmt.Errorf("nobody is connected to port %s: %s%s", port, r.Stdout, r.Stderr)
	}
	return nil
}
