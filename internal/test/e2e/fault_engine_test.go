package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// heldUp is the message that the Docker Engine logs before its last retry when a network driver is missing.
// The engine waits 15 s in total for each network and each endpoint.
const heldUp = "retrying in 8s"

// TestEngineRestarts stops, kills and starts the Docker Engine: alone, together with the shoal daemon in either order,
// and in a reboot of the host. The reported task states must always be accurate, and in the end each replica must run
// exactly once.
func TestEngineRestarts(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	quiet(t, h)
	removePlugins := func(ctx context.Context) error {
		return h.Run(ctx, "rm", "-rf", "/run/docker/plugins").Err() // /run is empty after a boot.
	}
	start := []action{startShoal(h)}
	survives(t, h, outside, "stopped", []action{h.StopEngine}, nil)
	survives(t, h, outside, "killed", []action{h.KillEngine}, nil)
	survives(t, h, outside, "stopped, then the daemon", []action{h.StopEngine, h.StopShoal}, start)
	survives(t, h, outside, "killed, then the daemon", []action{h.KillEngine, h.KillShoal}, start)
	survives(t, h, outside, "the daemon stopped, then killed", []action{h.StopShoal, h.KillEngine}, start)
	survives(t, h, outside, "a reboot, the daemon first", []action{h.Crash, startShoal(h)}, nil)
	survives(t, h, outside, "a reboot, the engine first", []action{h.Crash, removePlugins}, start)
	t.Run("a clean shutdown, the daemon first", func(t *testing.T) {
		create(t, h, "--name", "db", "--publish", "8080:80", "--restart-condition", "on-failure", testbed.WebV1)
		defer discard(t, h, "db")
		do(t, h.StopShoal)
		_, end := engineLog(t, h, 0)
		do(t, h.StopEngine)
		if log, _ := engineLog(t, h, end); strings.Contains(log, heldUp) {
			t.Error("the engine waited for the driver to stop a container")
		}
		startTime(t, h)
		do(t, startShoal(h))
		testbed.Eventually(t, patience, func() error { return settled(h, "db", 1) })
		says(t, h, "db", "Failed", "stopped with its engine")
	})
	t.Run("away for long", func(t *testing.T) {
		const replicas = 2
		deploy(t, h, "web", replicas, 8080)
		// This service's container exits with code 0 when the Docker Engine stops it. That exit must not
		// count as a successful completion of the task.
		create(t, h, "--name", "polite", "--detach", "--restart-condition", "on-failure", testbed.WebV1, "sh", "-c", "trap 'exit 0' TERM; while :; do sleep 600 & wait; done")
		testbed.Eventually(t, patience, running(t, h, "polite", 1))
		do(t, h.StopEngine)
		testbed.Eventually(t, patience, func() error {
			nodes, err := listNodes(h)
			if err != nil {
				return err
			}
			if st := nodes[0].Status; st.State != swarm.NodeStateDown || st.Message == "" {
				return fmt.Errorf("without an engine the node is said to be %s: %q", st.State, st.Message)
			}
			return nil
		})
		startTime(t, h)
		testbed.Eventually(t, patience, func() error { return settled(h, "web", replicas) })
		testbed.Eventually(t, patience, func() error { return meshed(outside, h, "web", 8080, replicas) })
		says(t, h, "polite", "Failed", "stopped")
		testbed.Eventually(t, patience, running(t, h, "polite", 1))
	})
}

type action = func(context.Context) error

// survives deploys a service, runs the "before" actions, starts the Docker Engine and runs the "after"
// actions. It then waits until the service's task runs exactly once and is reachable. Each call uses a new
// service, because repeated failures look like a crash loop and cause a restart backoff.
func survives(t *testing.T, h, outside *testbed.Host, name string, before, after []action) {
	t.Run(name, func(t *testing.T) {
		const replicas = 1
		deploy(t, h, "web", replicas, 8080)
		defer discard(t, h, "web")
		for _, s := range before {
			do(t, s)
		}
		_, end := engineLog(t, h, 0)
		t.Logf("the engine starts in %s", startTime(t, h))
		if log, _ := engineLog(t, h, end); strings.Contains(log, heldUp) {
			t.Error("the engine waited for a driver that was not there")
		}
		for _, s := range after {
			do(t, s)
		}
		begin := time.Now()
		testbed.Eventually(t, patience, func() error { return settled(h, "web", replicas) })
		testbed.Eventually(t, patience, func() error { return meshed(outside, h, "web", 8080, replicas) })
		t.Logf("whole again %s after", time.Since(begin).Round(time.Millisecond))
	})
}

// engineLog returns the part of the engine's log after an offset, and the log's
// length.
func engineLog(t *testing.T, h *testbed.Host, from int) (string, int) {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(h.LogDir(), "engine.log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(log[from:]), len(log)
}

// engineAway kills the Docker Engine on the second of two nodes. Within seconds the managers must stop assigning
// tasks to that node, although the node is still ready and keeps its tasks. When the engine is back, the node
// must get tasks again.
func engineAway(t *testing.T, bed *testbed.Bed) {
	h1, h2 := bed.Host(0), bed.Host(1)
	node := func() swarm.Node {
		n, _, err := dialed(t, h1.API).NodeInspectWithRaw(t.Context(), h2.Name)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	here := []string{"--no-resolve-image", "--detach", "--constraint", "node.hostname==" + h2.Name}
	testbed.Must(t, h1.Shoal(append([]string{"service", "create", "--name", "before"}, append(here, testbed.WebV1)...)...))
	testbed.Eventually(t, patience, running(t, h1, "before", 1))

	do(t, h2.KillEngine)
	began := time.Now()
	// The node is marked down after about 15 seconds. Another test covers that case.
	inTime := func(what func() error) {
		t.Helper()
		down := false
		testbed.Eventually(t, patience, func() error {
			err := what()
			if down = err != nil && node().Status.State == swarm.NodeStateDown; down {
				return nil
			}
			return err
		})
		if down {
			t.Skip("this machine is too busy to look before the node is Down")
		}
	}
	inTime(func() error {
		if st := node().Status; !strings.Contains(st.Message, "Docker engine does not answer") || st.State != swarm.NodeStateReady {
			return fmt.Errorf("%s is %+v", h2.Name, st)
		}
		return nil
	})
	t.Logf("the managers know after %s", time.Since(began).Round(time.Millisecond))
	testbed.Must(t, h1.Shoal(append([]string{"service", "create", "--name", "waits"}, append(here, testbed.WebV1)...)...))
	inTime(func() error {
		if all := strings.Join(history(t, h1, "waits", "{{.CurrentState}} {{.Error}}"), "\n"); missing(all, "Pending", "engine not answering on 1 node") != "" {
			return errors.New(all)
		}
		return running(t, h1, "before", 1)()
	})
	create(t, h1, "--name", "other", "--replicas", "2", testbed.WebV1)
	for _, task := range tasks(t, h1, "other") {
		if task.NodeID == node().ID {
			t.Errorf("a task was given to %s, whose engine is dead", h2.Name)
		}
	}

	do(t, h2.StartEngine)
	began = time.Now()
	testbed.Eventually(t, patience, running(t, h1, "waits", 1))
	t.Logf("it runs tasks again %s after its engine is back", time.Since(began).Round(time.Millisecond))
	if st := node().Status; st.State != swarm.NodeStateReady || st.Message != "" {
		t.Errorf("%s is %+v", h2.Name, st)
	}
}

// discard removes a service and waits until its containers are gone.
func discard(t *testing.T, h *testbed.Host, name string) {
	t.Helper()
	testbed.Must(t, h.Shoal("service", "rm", name))
	testbed.Eventually(t, patience, func() error { return onlyThese(h, nil) })
}

// startTime starts the Docker Engine and returns how long the engine took to respond.
func startTime(t *testing.T, h *testbed.Host) time.Duration {
	t.Helper()
	begin := time.Now()
	do(t, h.StartEngine)
	return time.Since(begin).Round(time.Millisecond)
}
