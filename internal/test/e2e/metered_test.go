package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestMeteredNode tests a worker on a metered connection. The worker must work with a leader that runs the
// last release and with a leader that runs this version, serve clients after a service update that it was not
// notified of, and find a new leader. The managers must detect when the worker fails.
func TestMeteredNode(t *testing.T) {
	if rounds(t, 0) == 0 {
		t.Skip("takes minutes: set " + soakEnv)
	}
	before, now := buildReleased(t), testbed.Binary(t)
	bed := swarmOf(t, 3, 1, testbed.WithBinary(before))
	managers, worker := bed.Hosts()[:3], bed.Host(3)
	everybodyVotes(t, managers)
	u := &upgrade{hosts: bed.Hosts(), managers: managers}
	step := func(what string, f func()) {
		began := time.Now()
		f()
		t.Logf("%s after %s", what, time.Since(began).Round(100*time.Millisecond))
	}
	serves := func(version string) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			got, err := ask(bed.Client().HTTP(), url(worker, "8080"))
			if err == nil && got != version {
				err = errNotYet
			}
			return err
		})
	}
	// runsTask runs a task on the worker, which proves that the worker has a session with a manager.
	runsTask := func(by *testbed.Host, name string) {
		t.Helper()
		create(t, by, "--name", name, "--constraint", "node.hostname=="+worker.Name, testbed.WebV1)
	}

	testbed.Must(t, managers[0].Shoal("node", "update", "--label-add", "shoal.metered=true", worker.Name))
	u.restart(t, now, worker)
	runsTask(managers[0], "first")
	for _, h := range managers {
		u.restart(t, now, h)
	}
	u.ready(t)

	leader := leaderAmong(t, managers)
	create(t, leader, "--name", "web", "--constraint", "node.role==manager", "--publish", "8080:80", "--env", "VERSION=one", testbed.WebV1)
	update(t, leader, "--update-order", "start-first", "--env-add", "VERSION=two", "web")
	step("it serves the new task", func() { serves("two") })

	if err := leader.LinkDown(); err != nil {
		t.Fatal(err)
	}
	managers = slices.DeleteFunc(slices.Clone(managers), func(h *testbed.Host) bool { return h == leader })
	leader = leaderAmong(t, managers)
	step("it runs a task of the next leader", func() { runsTask(leader, "second") })
	id := strings.TrimSpace(testbed.Must(t, leader.Shoal("node", "inspect", "--format", "{{.ID}}", worker.Name)))
	if lines := alarms(t, leader); slices.ContainsFunc(lines, func(l string) bool { return missing(l, "node is down", id) == "" }) {
		t.Errorf("it was declared down: %s", lines)
	}

	if err := worker.LinkDown(); err != nil {
		t.Fatal(err)
	}
	state := func(want string) {
		shown(t, func() testbed.Result {
			return leader.Shoal("node", "inspect", "--format", "{{.Status.State}} {{.Status.Message}}", worker.Name)
		}, want)
	}
	step("it is down", func() { state("down no heartbeat since") })
	if err := worker.LinkUp(); err != nil {
		t.Fatal(err)
	}
	step("it is back", func() { state("ready") })
}
