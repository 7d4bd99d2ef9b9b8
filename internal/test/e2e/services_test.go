package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestServices tests the service commands of Docker, and those that shoal adds,
// on one cluster of three hosts.
func TestServices(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 2)
	h := bed.Host(0)
	binary, err := exec.LookPath("docker")
	testenv.Need(t, testenv.Available("the docker client", err))
	d := docker{host: h, binary: binary}
	t.Run("global", func(t *testing.T) { globalService(t, bed, d) })
	// The schedule mostly waits, so it runs next to the parts that drain no node.
	var scheduled sync.WaitGroup
	scheduled.Go(func() { t.Run("schedule", func(t *testing.T) { schedule(t, h, d) }) })
	t.Run("jobs", func(t *testing.T) { jobs(t, h, d) })
	t.Run("stop and start", func(t *testing.T) { stopAndStart(t, h, d) })
	scheduled.Wait()
	t.Run("like Docker Compose", func(t *testing.T) { comparecompose.Replay(t, bed) })
	t.Run("rebalance", func(t *testing.T) { rebalance(t, bed) })
	t.Run("zones", func(t *testing.T) { zones(t, bed) })
	t.Run("shared image", func(t *testing.T) { sharedImage(t, bed) })
}

// rebalance moves tasks to a node that is active again. No request may fail.
func rebalance(t *testing.T, bed *testbed.Bed) {
	h := bed.Host(0)
	testbed.Must(t, h.Shoal("node", "update", "--availability", "drain", "h3"))
	create(t, h, append([]string{"--name", "web", "--replicas", "3", "--publish", "8086:80"}, append(checkedAtStart, testbed.WebV1)...)...)
	testbed.Must(t, h.Shoal("node", "update", "--availability", "active", "h3"))
	contains(t, testbed.Must(t, h.Shoal("rebalance", "--dry-run")), "web.", "h3")
	before := ids(t, h, "web")
	load := startLoad(t, bed.Client(), url(bed.Host(1), "8086"))
	contains(t, testbed.Must(t, h.Shoal("rebalance", "web")), "h3", "1 of 1 moved")
	load.end()
	load.unharmed(t)
	kept := 0
	for id := range ids(t, h, "web") {
		if _, ok := before[id]; ok {
			kept++
		}
	}
	if kept != 2 {
		t.Errorf("%d of 3 tasks stayed, want 2", kept)
	}
	contains(t, testbed.Must(t, h.Shoal("rebalance")), "Nothing to move")
	testbed.Must(t, h.Shoal("service", "rm", "web"))
}

// watched is the timeout for Docker CLI commands that wait for a service to converge. On a busy machine,
// converging takes far longer than a single request.
const watched = 5 * time.Minute

// watch runs a Docker CLI command that waits for a service to converge.
func (d docker) watch(t *testing.T, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), watched)
	defer cancel()
	return testbed.Must(t, d.host.Run(ctx, append([]string{d.binary, "-H", "unix:///run/shoal.sock"}, args...)...))
}

// replicas returns a service's replicas as printed by service ls.
func replicas(t testing.TB, h *testbed.Host, name string) string {
	t.Helper()
	return strings.TrimSpace(testbed.Must(t, h.Shoal("service", "ls", "--filter", "name="+name, "--format", "{{.Replicas}}")))
}

func globalService(t *testing.T, bed *testbed.Bed, d docker) {
	h := bed.Host(0)
	args := append([]string{"service", "create", "--name", "everywhere", "--mode", "global", "--publish", "8081:80"}, quick...)
	contains(t, d.watch(t, append(args, testbed.WebV1)...), "3 out of 3 tasks", "converged")
	contains(t, d.must(t, "service", "ls"), "everywhere", "global", "3/3")
	served(t, bed.Client(), url(bed.Host(2), "8081"), 3)
	var on []string
	for _, task := range tasks(t, h, "everywhere") {
		if task.Slot != 0 {
			t.Errorf("slot %d", task.Slot)
		}
		on = append(on, task.NodeID)
	}
	if slices.Sort(on); len(slices.Compact(on)) != 3 {
		t.Errorf("tasks on %v", on)
	}
	update(t, h, "--image", testbed.WebV2, "--update-order", "start-first", "everywhere")
	for _, a := range served(t, bed.Client(), url(h, "8081"), 3) {
		if a.Version != "v2" {
			t.Errorf("%s answers after the update", a.Version)
		}
	}
	testbed.Must(t, h.Shoal("service", "rollback", "-q", "everywhere"))
	testbed.Must(t, h.Shoal("node", "update", "--availability", "drain", "h3"))
	testbed.Eventually(t, patience, running(t, h, "everywhere", 2))
	testbed.Must(t, h.Shoal("node", "update", "--availability", "active", "h3"))
	testbed.Eventually(t, patience, running(t, h, "everywhere", 3))
	refused(t, d.try("service", "scale", "everywhere=2"), "scale can only be used with replicated or replicated-job mode")
	testbed.Must(t, h.Shoal("service", "rm", "everywhere"))
}

func jobs(t *testing.T, h *testbed.Host, d docker) {
	out := d.watch(t, "service", "create", "--name", "work", "--mode", "replicated-job", "--replicas", "3", "--max-concurrent", "2",
		"--no-resolve-image", testbed.WebV1, "sh", "-c", "exit 0")
	contains(t, out, "job complete")
	contains(t, d.must(t, "service", "ls"), "work", "replicated job", "0/2 (3/3 completed)")
	slots := func(run uint64) (got []int) {
		c, err := h.API()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		all, err := c.TaskList(context.Background(), swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", "work"))})
		if err != nil {
			t.Fatal(err)
		}
		for _, task := range all {
			if task.JobIteration != nil && task.JobIteration.Index == run && task.Status.State == swarm.TaskStateComplete && task.DesiredState == swarm.TaskStateComplete {
				got = append(got, task.Slot)
			}
		}
		slices.Sort(got)
		return got
	}
	if got := slots(0); !slices.Equal(got, []int{0, 1, 2}) {
		t.Errorf("slots %v completed", got)
	}
	contains(t, testbed.Must(t, h.Shoal("service", "scale", "work=4")), "4 out of 4 complete", "job complete")
	if got := slots(1); !slices.Equal(got, []int{0, 1, 2, 3}) {
		t.Errorf("slots %v completed in the second run", got)
	}
	r := h.Shoal("service", "create", "--name", "hopeless", "--mode", "replicated-job", "--restart-condition", "none", "--no-resolve-image", testbed.WebV1, "sh", "-c", "exit 3")
	if r.Code != 1 {
		t.Errorf("a job that fails for good: %+v", r)
	}
	contains(t, r.Stderr, "job failed: 1 ")
	contains(t, d.watch(t, "service", "create", "--name", "once-each", "--mode", "global-job", "--no-resolve-image", testbed.WebV1, "sh", "-c", "exit 0"), "job complete")
	if got := replicas(t, h, "once-each"); got != "0/0 (3/3 completed)" {
		t.Errorf("service ls says %s", got)
	}
	testbed.Must(t, h.Shoal("service", "rm", "work", "hopeless", "once-each"))
}

// cronjobStack is a stack file written for swarm-cronjob, plus a job that uses shoal's own schedule label.
const cronjobStack = `version: "3.8"
services:
  often:
    image: ` + testbed.WebV1 + `
    command: sh -c "exit 0"
    deploy:
      replicas: 0
      restart_policy: {condition: none}
      labels:
        - swarm.cronjob.enable=true
        - swarm.cronjob.schedule=*/5 * * * * *
        - swarm.cronjob.skip-running=true
  yearly:
    image: ` + testbed.WebV1 + `
    deploy:
      mode: replicated-job
      labels: {shoal.schedule: "@yearly"}
`

// schedule tests starting a scheduled job manually, and tests that a service written for swarm-cronjob runs
// every five seconds.
func schedule(t *testing.T, h *testbed.Host, d docker) {
	refused(t, d.try("service", "create", "--mode", "replicated-job", "--label", "shoal.schedule=0 0 31 2 *", testbed.WebV1), "never matches")
	d.watch(t, "service", "create", "--name", "nightly", "--mode", "replicated-job", "--label", "shoal.schedule=30 3 1 1 *",
		"--no-resolve-image", testbed.WebV1, "sh", "-c", "echo backed up")
	if got := replicas(t, h, "nightly"); !strings.HasPrefix(got, "0/1 (due Jan 1 03:30") {
		t.Errorf("service ls says %s", got)
	}
	contains(t, testbed.Must(t, h.Shoal("service", "update", "--schedule", "30 3 2 1 *", "nightly")), "job is waiting for its next scheduled run", "-01-02 03:30:00 UTC")
	if n := len(tasks(t, h, "nightly")); n != 0 {
		t.Errorf("%d tasks before the first run", n)
	}
	contains(t, testbed.Must(t, h.Shoal("service", "run", "nightly")), "job complete")
	d.watch(t, "service", "update", "--force", "--no-resolve-image", "nightly")
	testbed.Eventually(t, patience, func() error {
		runs := testbed.Must(t, h.Shoal("service", "runs", "--format", "{{.Run}} {{.Due}} {{.Result}}", "nightly"))
		if runs != "2 by hand complete\n1 by hand complete\n" {
			return fmt.Errorf("service runs says\n%s", runs)
		}
		return nil
	})
	contains(t, testbed.Must(t, h.Shoal("service", "logs", "nightly")), "backed up")
	contains(t, d.must(t, "service", "inspect", "--pretty", "nightly"), "next run at", "last run complete after")

	file := filepath.Join(t.TempDir(), "jobs.yml")
	if err := os.WriteFile(file, []byte(cronjobStack), 0o600); err != nil {
		t.Fatal(err)
	}
	d.watch(t, "stack", "deploy", "--detach=false", "--resolve-image", "never", "-c", file, "jobs")
	testbed.Must(t, h.Shoal("stack", "deploy", "--resolve-image", "never", "-c", file, "jobs"))
	// The first two runs take up to ten seconds, and the API is cheaper to poll than a command.
	daemon := dialed(t, h.API)
	testbed.Eventually(t, patience, func() error {
		all, err := daemon.TaskList(t.Context(), swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", "jobs_often"))})
		if err == nil && len(all) < 2 {
			return fmt.Errorf("jobs_often has had %d tasks, want 2", len(all))
		}
		return err
	})
	testbed.Eventually(t, patience, func() error {
		runs := testbed.Must(t, h.Shoal("service", "runs", "--format", "{{.Run}} {{.Result}}", "jobs_often"))
		if strings.Count(runs, "complete") < 2 { // the earliest runs are dropped from the run history after a while
			return fmt.Errorf("service runs says\n%s", runs)
		}
		return nil
	})
	if n := len(tasks(t, h, "jobs_yearly")); n != 0 {
		t.Errorf("%d tasks of a yearly job", n)
	}
	testbed.Must(t, h.Shoal("service", "rm", "nightly"))
	testbed.Must(t, h.Shoal("stack", "rm", "jobs"))
}

func stopAndStart(t *testing.T, h *testbed.Host, d docker) {
	create(t, h, "--name", "web", "--replicas", "2", "--update-parallelism", "0", "--rollback-parallelism", "0", testbed.WebV1)
	before := ids(t, h, "web")
	contains(t, testbed.Must(t, h.Shoal("service", "stop", "web")), "Service web stopped")
	if got := replicas(t, h, "web"); got != "0/2 (stopped)" {
		t.Errorf("service ls says %s", got)
	}
	contains(t, d.must(t, "service", "ls", "--filter", "name=web"), "0/0")
	contains(t, d.must(t, "service", "inspect", "--pretty", "web"), "service stopped", "Replicas:\t2")
	// An update through the Docker CLI must keep the service stopped, and must not hang.
	d.watch(t, "service", "update", "--image", testbed.WebV2, "--no-resolve-image", "web")
	if got := replicas(t, h, "web"); got != "0/2 (stopped)" {
		t.Errorf("after an update, service ls says %s", got)
	}
	testbed.Must(t, h.Shoal("service", "start", "web"))
	testbed.Eventually(t, patience, running(t, h, "web", 2))
	now := ids(t, h, "web")
	d.must(t, "service", "rollback", "-d", "web") // restores image v1 and the running state
	testbed.Eventually(t, patience, func() error {
		if got := replicas(t, h, "web"); got != "2/2" {
			return fmt.Errorf("after a rollback, service ls says %s", got)
		}
		return nil
	})
	start := time.Now()
	testbed.Must(t, h.Shoal("service", "restart", "web"))
	t.Logf("restarted in %s", time.Since(start))
	for id := range ids(t, h, "web") {
		if _, old := before[id]; old {
			t.Errorf("task %s outlived a restart", id)
		}
		if _, old := now[id]; old {
			t.Errorf("task %s outlived a restart", id)
		}
	}
	r := h.Shoal("service", "start", "web")
	contains(t, r.Stderr, "web is not stopped")
	testbed.Must(t, h.Shoal("service", "rm", "web"))
}
