package e2e

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestReady checks that a task gets traffic, and an update continues, only once the task is ready to serve,
// not as soon as its container is running. This must work without a health check.
func TestReady(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	cases := map[string]func(*testing.T){}

	cases["its port"] = func(t *testing.T) {
		slow := []string{"--name", "slow", "--publish", "8080:80", "--update-order", "start-first", "--env", "START_DELAY=2s", "--env", "STOP_DELAY=200ms"}
		args := append([]string{"service", "create", "-d", "--no-resolve-image", "--update-monitor", "20s"}, slow...)
		testbed.Must(t, h.Shoal(append(args, testbed.WebV1)...))
		starting := false
		testbed.Eventually(t, patience, func() error {
			all := tasks(t, h, "slow")
			if len(all) == 1 && all[0].Status.State == swarm.TaskStateStarting && containerOf(all[0]) != "" {
				starting = true
			}
			return running(t, h, "slow", 1)()
		})
		if !starting {
			t.Error("the task was running before it served")
		}
		// Nodes learn of the first running task slightly later than the
		// managers.
		testbed.Eventually(t, patience, func() error { _, err := answers(outside, url(h, "8080"), 1); return err })
		// No request may fail during an update, although each new task takes
		// seconds to serve.
		update(t, h, "--update-monitor", "300ms", "slow")
		l := startLoadEvery(t, outside, url(h, "8080"), longLoadInterval)
		testbed.Eventually(t, patience, l.steady)
		update(t, h, "--image", testbed.WebV2, "--update-monitor", "20s", "-d", "slow")
		testbed.Eventually(t, patience, l.met("v2"))
		l.unharmed(t)
	}

	cases["its port, however long it takes"] = func(t *testing.T) {
		// Without a health check or a long monitor period, only the fact that the current version listens on
		// the port shows that the new version is going to listen too.
		create(t, h, "--name", "late", "--replicas", "2", "--publish", "8082:80", "--env", "START_DELAY=7s", "--env", "STOP_DELAY=200ms",
			"--update-monitor", "300ms", testbed.WebV1)
		testbed.Eventually(t, patience, func() error { _, err := answers(outside, url(h, "8082"), 2); return err })
		l := startLoadEvery(t, outside, url(h, "8082"), longLoadInterval)
		testbed.Eventually(t, patience, l.steady)
		update(t, h, "--image", testbed.WebV2, "late")
		l.unharmed(t)
		if got := service(t, h, "late").UpdateStatus; got.State != swarm.UpdateStateCompleted {
			t.Errorf("the update is %+v", got)
		}
	}

	// This case runs alone, because the other containers could delay its start by as much as its monitor period.
	t.Run("staying up", func(t *testing.T) {
		begin := time.Now()
		testbed.Must(t, h.Shoal("service", "create", "-d", "--no-resolve-image", "--name", "deaf", "--publish", "8081:80",
			"--update-monitor", "2s", testbed.WebV1, "sleep", "1000"))
		testbed.Eventually(t, patience, running(t, h, "deaf", 1))
		if took := time.Since(begin); took < 2*time.Second {
			t.Errorf("a task that accepts nothing counts as running after %s", took)
		}
	})

	cases["its health check, often at first"] = func(t *testing.T) {
		// The engine itself would run the first health check after an hour.
		create(t, h, "--name", "checked", "--health-cmd", "webapp healthcheck", "--health-interval", "1h",
			"--health-start-period", "1h", "--health-start-interval", "200ms", "--env", "HEALTHY_AFTER=1s", testbed.WebV1)
		spec := service(t, h, "checked").Spec.TaskTemplate.ContainerSpec
		if got := spec.Healthcheck.StartInterval; got != 200*time.Millisecond {
			t.Errorf("the spec has a start interval of %s", got)
		}
		for _, task := range tasks(t, h, "checked") {
			if got := inspect(t, h, containerOf(task)).Config.Healthcheck.Interval; got != time.Hour {
				t.Errorf("the container's interval is %s", got)
			}
		}
		update(t, h, "--health-start-interval", "300ms", "checked")
	}
	subtestsAtOnce(t, cases)
}
