package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestCreateAndScale checks that without --detach, "service create" waits and prints its progress. If the output is
// not a terminal, the progress is printed line by line. Then it scales the service.
func TestCreateAndScale(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	out := testbed.Must(t, h.Shoal("service", "create", "--name", "web", "--replicas", "2", "--publish", "8080:80", "--update-monitor", "300ms",
		"--no-resolve-image", "--label", "tier=front", "--container-label", "kind=test", "--env", "A=1", testbed.WebV1))
	all := lines(out)
	id := service(t, h, "web").ID
	if all[0] != id {
		t.Errorf("the first line is %q, want the ID %s", all[0], id)
	}
	contains(t, out, "overall progress: 0 out of 2 tasks", "1/2: running", "2/2: running",
		"overall progress: 2 out of 2 tasks", "verify: Service web converged")
	if strings.ContainsAny(out, "\x1b\r") {
		t.Errorf("what is not a terminal is repainted: %q", out)
	}
	if err := running(t, h, "web", 2)(); err != nil {
		t.Errorf("create returned too early: %v", err)
	}

	// On a terminal the progress is redrawn in place.
	tty := testbed.Must(t, h.Run(t.Context(), "script", "-qec",
		"shoal service create --name tty --update-monitor 300ms --no-resolve-image "+testbed.WebV1, "/dev/null"))
	contains(t, tty, "\x1b[", "1/1: running", "Service tty converged")

	out = testbed.Must(t, h.Shoal("service", "create", "-d", "--name", "later", "--no-resolve-image", testbed.WebV1))
	if out != service(t, h, "later").ID+"\n" {
		t.Errorf("create --detach printed %q", out)
	}
	testbed.Eventually(t, patience, running(t, h, "later", 1))

	for _, task := range tasks(t, h, "web") {
		c := inspect(t, h, containerOf(task))
		if want := fmt.Sprintf("/web.%d.%s", task.Slot, task.ID); c.Name != want {
			t.Errorf("container %s, want %s", c.Name, want)
		}
		for k, want := range map[string]string{
			"com.docker.swarm.service.name": "web",
			"com.docker.swarm.service.id":   id,
			"com.docker.swarm.task":         "",
			"com.docker.swarm.task.id":      task.ID,
			"com.docker.swarm.task.name":    c.Name[1:],
			"com.docker.swarm.node.id":      task.NodeID,
			"kind":                          "test",
		} {
			if got, ok := c.Config.Labels[k]; !ok || got != want {
				t.Errorf("%s: label %s is %q (%v), want %q", c.Name, k, got, ok, want)
			}
		}
		if _, ok := c.Config.Labels["tier"]; ok {
			t.Error("a service label is on the container")
		}
		if !slices.Contains(c.Config.Env, "A=1") {
			t.Errorf("environment: %v", c.Config.Env)
		}
	}
	t.Run("scale", func(t *testing.T) { scaleUpAndDown(t, h, outside) })
}

// scaleUpAndDown scales the service "web", which has two replicas. The remaining tasks must not be affected.
func scaleUpAndDown(t *testing.T, h, outside *testbed.Host) {
	two := ids(t, h, "web")
	out := testbed.Must(t, h.Shoal("service", "scale", "web=4"))
	contains(t, out, "web scaled to 4", "overall progress: 4 out of 4 tasks")
	served(t, outside, url(h, "8080"), 4)
	four := ids(t, h, "web")
	for task := range two {
		if four[task] != two[task] {
			t.Errorf("task %s was touched by scaling up", task)
		}
	}
	testbed.Must(t, h.Shoal("service", "scale", "web=1"))
	one := ids(t, h, "web")
	if len(one) != 1 {
		t.Fatalf("tasks: %v", one)
	}
	for task := range one {
		if four[task] != one[task] {
			t.Errorf("task %s was touched by scaling down", task)
		}
	}
	// Tasks removed by scaling down must leave no containers.
	testbed.Eventually(t, patience, func() error {
		if all := containers(t, h, "com.docker.swarm.service.name=web"); len(all) != 1 {
			return fmt.Errorf("containers: %v", all)
		}
		return nil
	})
	refused(t, h.Shoal("service", "scale", "web=minus"), "minus")
	refused(t, h.Shoal("service", "scale", "nothing=1"), "nothing")
}

// containers returns the IDs of the engine's containers with a label, including
// stopped ones.
func containers(t testing.TB, h *testbed.Host, label string) []string {
	t.Helper()
	return lines(testbed.Must(t, h.EngineDocker("ps", "-aq", "--no-trunc", "--filter", "label="+label)))
}

// checkedAtStart contains the flags of a service whose health check runs only until it has passed once. It suits
// tests in which no task becomes unhealthy: tasks start sooner than with the flags in healthy, and cost nothing later.
var checkedAtStart = []string{
	"--health-cmd", "webapp healthcheck", "--health-interval", "1h", "--health-start-period", "1h", "--health-start-interval", "200ms",
	"--env", "STOP_DELAY=200ms",
}

// TestUpdate applies a series of service updates and rollbacks while requests are sent continuously. No request may
// fail. TestEveryField (service/control) checks for each single field whether a change replaces tasks.
func TestUpdate(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	args := append([]string{"--name", "web", "--replicas", "2", "--publish", "8080:80"}, checkedAtStart...)
	create(t, h, append(args, testbed.WebV1)...)
	refused(t, h.Shoal("service", "rollback", "web"), "does not have a previous spec")

	for _, c := range []struct {
		what     string
		args     []string
		replaces bool
		shows    func(swarm.ContainerSpec, swarm.Service) bool
	}{
		{
			"image, environment, command and container label",
			[]string{"--image", testbed.WebV3, "--env-add", "SLOW=5ms", "--entrypoint", "/bin/busybox env B=2", "--args", "C=3 webapp", "--container-label-add", "a=b"},
			true,
			func(c swarm.ContainerSpec, _ swarm.Service) bool {
				return c.Image == testbed.WebV3 && slices.Contains(c.Env, "SLOW=5ms") && c.Labels["a"] == "b"
			},
		},
		{"service label", []string{"--label-add", "x=y"}, false, func(_ swarm.ContainerSpec, s swarm.Service) bool { return s.Spec.Labels["x"] == "y" }},
		{"order", []string{"--update-order", "start-first"}, false, nil},
		{"nothing", nil, false, nil},
		{"nothing, by force", []string{"--force"}, true, nil},
		{"image and port, the new task first", []string{"--image", testbed.WebV2, "--publish-add", "8081:80"}, true, nil},
	} {
		t.Run(c.what, func(t *testing.T) {
			before := ids(t, h, "web")
			l := startLoad(t, outside, url(h, "8080"))
			testbed.Eventually(t, patience, l.steady)
			update(t, h, append(c.args, "web")...)
			l.unharmed(t)
			after := ids(t, h, "web")
			if replaced := !maps.Equal(before, after); replaced != c.replaces {
				t.Errorf("tasks replaced: %v, want %v", replaced, c.replaces)
			}
			s := service(t, h, "web")
			if c.shows != nil && !c.shows(*s.Spec.TaskTemplate.ContainerSpec, s) {
				t.Errorf("the spec does not show it: %+v", s.Spec)
			}
			if err := running(t, h, "web", 2)(); err != nil {
				t.Error(err)
			}
		})
	}
	for _, a := range served(t, outside, url(h, "8080"), 2) {
		if a.Version != "v2" || a.Env["SLOW"] != "5ms" || a.Env["B"] != "2" || a.Env["C"] != "3" {
			t.Errorf("task %s runs %s with %v", a.Task, a.Version, a.Env)
		}
	}
	t.Run("rollback", func(t *testing.T) { rollBackTwice(t, h, outside) })
	t.Run("failures", func(t *testing.T) { updatesFail(t, h, outside) })
}

// steady returns an error until the load generator has sent at least 20 requests.
func (l *load) steady() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asked < 20 {
		return errNotYet
	}
	return nil
}

// rollBackTwice rolls the service "web" back to its previous spec, and then rolls back again to undo the first rollback.
// The last update of the service must have changed its image from v3 to v2, and have added port 8081.
func rollBackTwice(t *testing.T, h, outside *testbed.Host) {
	l := startLoad(t, outside, url(h, "8080"))
	testbed.Eventually(t, patience, l.steady)
	out := testbed.Must(t, h.Shoal("service", "rollback", "web"))
	if seen := l.unharmed(t); seen["v3"] == 0 || seen["v2"] == 0 {
		t.Errorf("answers: %v", seen)
	}
	contains(t, out, "rollback", "web")
	if status := service(t, h, "web").UpdateStatus; status == nil || status.State != swarm.UpdateStateRollbackCompleted {
		t.Errorf("update status: %+v", status)
	}
	version(t, h, outside, "v3")
	if err := reach(outside, h.IP.String()+":8081"); err == nil {
		t.Error("the rolled back port still answers")
	}
	testbed.Must(t, h.Shoal("service", "update", "--rollback", "web"))
	version(t, h, outside, "v2")
}

// version fails the test unless all responses on port 8080 come from the expected app version.
func version(t *testing.T, h, from *testbed.Host, want string) {
	t.Helper()
	for _, a := range served(t, from, url(h, "8080"), 2) {
		if a.Version != want {
			t.Errorf("%s answers, want %s", a.Version, want)
		}
	}
}

// updatesFail checks that a failing update pauses at its first task and reports the reason, while the other tasks keep
// serving requests. A later, valid update must replace the paused update. The service "web" must run v2, and have the
// update order start-first.
func updatesFail(t *testing.T, h, outside *testbed.Host) {
	l := startLoad(t, outside, url(h, "8080"))
	testbed.Eventually(t, patience, l.steady)

	out := h.Shoal("service", "update", "--no-resolve-image", "--image", testbed.Web+":none", "web")
	if out.Code == 0 {
		t.Errorf("an update that failed exits with 0: %s", out.Stdout)
	}
	contains(t, out.Stdout+out.Stderr, "update paused due to failure or early termination of task ")
	s := service(t, h, "web")
	if s.UpdateStatus == nil || s.UpdateStatus.State != swarm.UpdateStatePaused {
		t.Errorf("update status: %+v", s.UpdateStatus)
	}
	if inspected := testbed.Must(t, h.Shoal("service", "inspect", "--pretty", "web")); missing(inspected, "UpdateStatus", "paused") != "" {
		t.Errorf("service inspect does not show the pause:\n%s", inspected)
	}
	says(t, h, "web", "Rejected", "No such image", testbed.Web+":none")
	if n := strings.Count(strings.Join(history(t, h, "web", "{{.Image}} {{.DesiredState}}"), "\n"), testbed.WebV2+" Running"); n != 2 {
		t.Errorf("%d tasks of the old version run on, want 2", n)
	}
	update(t, h, "--image", testbed.WebV1, "web")
	l.unharmed(t)
	version(t, h, outside, "v1")

	// Now test a failing health check, with rollback as the update failure action.
	update(t, h, "--update-failure-action", "rollback", "web")
	l = startLoad(t, outside, url(h, "8080"))
	failed := h.Shoal("service", "update", "--no-resolve-image", "--env-add", "HEALTH=fail",
		"--health-interval", "1s", "--health-retries", "2", "--health-start-period", "3s", "--health-start-interval", "1s", "web")
	if failed.Code != 1 || strings.Contains(failed.Stdout, "converged") {
		t.Errorf("an update that was rolled back: exit code %d\n%s", failed.Code, failed.Stdout)
	}
	contains(t, failed.Stderr, "dockerexec: unhealthy container")
	contains(t, failed.Stdout, "rollback: update rolled back due to failure or early termination of task ")
	testbed.Eventually(t, patience, func() error {
		if status := service(t, h, "web").UpdateStatus; status == nil || status.State != swarm.UpdateStateRollbackCompleted {
			return fmt.Errorf("update status: %+v", status)
		}
		return nil
	})
	l.unharmed(t)
	if env := service(t, h, "web").Spec.TaskTemplate.ContainerSpec.Env; slices.Contains(env, "HEALTH=fail") {
		t.Errorf("environment after the rollback: %v", env)
	}
	version(t, h, outside, "v1")
}
