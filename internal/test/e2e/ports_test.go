package e2e

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestPublishedPorts tests which ports a service or a standalone container can publish, and changes of its ports.
func TestPublishedPorts(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	for _, c := range []struct {
		name string
		test func(t *testing.T, h, outside *testbed.Host)
	}{
		{"in use by a service", portOfService},
		{"changed", portMoves},
		{"on one IP address", portOnAddress},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, h, outside) })
		if left := lines(testbed.Must(t, h.Shoal("service", "ls", "-q"))); len(left) > 0 {
			testbed.Must(t, h.Shoal(append([]string{"service", "rm"}, left...)...))
		}
	}
	t.Run("of standalone containers", func(t *testing.T) { containerPorts(t, h, outside) })
}

// occupyPort starts a program that listens on a TCP port of the host until the test ends.
func occupyPort(t *testing.T, h *testbed.Host, port int) {
	t.Helper()
	listener := h.Command(t.Context(), "busybox", "nc", "-l", "-p", strconv.Itoa(port))
	if err := h.StartOn(listener); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = listener.Process.Kill()
		_ = listener.Wait()
	})
	testbed.Eventually(t, patience, func() error {
		return h.Run(t.Context(), "grep", fmt.Sprintf(":%04X ", port), "/proc/net/tcp", "/proc/net/tcp6").Err()
	})
}

// TestPortInUse checks that a port that is in use on a node cannot be published, and that the error names the
// port's owner.
func TestPortInUse(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 1)
	h, outside := bed.Host(0), bed.Client()
	// The leader refuses ports that were in use before the cluster existed, without a wait.
	occupyPort(t, h, 9000)
	testbed.Must(t, h.EngineDocker("run", "-d", "--name", "database", "-p", "9001:80", "-p", "9001:80/udp", testbed.WebV1))
	served(t, outside, url(h, "9001"), 1)
	testbed.Must(t, h.Shoal("swarm", "init"))

	publish := func(ports ...string) testbed.Result {
		args := []string{"service", "create", "-d", "--name", "web", "--no-resolve-image"}
		for _, p := range ports {
			args = append(args, "--publish", p)
		}
		return h.Shoal(append(args, testbed.WebV1)...)
	}
	refused(t, publish("2377:80"), "2377/tcp", "shoal (pid ")
	refused(t, publish("9000:80"), "port 9000/tcp is already in use on node h1 by busybox (pid ")
	refused(t, publish("9001:80"), "9001/tcp", "h1", "container", "database")
	refused(t, publish("9001:80/udp"), "9001/udp", "h1", "container", "database")
	refused(t, publish("70000:80"), "70000")
	refused(t, publish("9002:80", "9002:81"), "duplicate published ports")
	if out := testbed.Must(t, h.Shoal("service", "ls", "-q")); out != "" {
		t.Errorf("a refused service is there: %s", out)
	}
	if a, err := outside.Get(url(h, "9001")); err != nil || a.Code != 200 {
		t.Errorf("the container that had the port lost it: %v", err)
	}

	// TCP and UDP ports are independent, and a port is free again once its owner has exited.
	testbed.Must(t, publish("9000:80/udp"))
	testbed.Must(t, h.Shoal("service", "rm", "web"))
	testbed.Must(t, h.EngineDocker("rm", "-f", "database"))
	create(t, h, "--name", "web", "--publish", "9001:80", testbed.WebV1)
	served(t, outside, url(h, "9001"), 1)
	// A service update must also be rejected if it publishes a port that is in use.
	refused(t, h.Shoal("service", "update", "-d", "--publish-add", "9000:81", "web"), "9000/tcp", "busybox")
	// The only node of the cluster is asked about every port, so a new listener counts at once.
	occupyPort(t, h, 9003)
	refused(t, h.Shoal("service", "update", "-d", "--publish-add", "9003:81", "web"), "9003/tcp", "busybox")
}

// portOfService checks that a service cannot take another service's published port, and that
// automatically assigned ports are chosen from the free ports.
func portOfService(t *testing.T, h, outside *testbed.Host) {
	create(t, h, "--name", "first", "--publish", "8080:80", testbed.WebV1)
	second := []string{"service", "create", "-d", "--name", "second", "--no-resolve-image", "--publish", "8080:80", testbed.WebV1}
	refused(t, h.Shoal(second...), "port '8080' is already in use by service 'first' (", "as an ingress port")

	// The port is free at once, although the first service's tasks are still
	// stopping.
	testbed.Must(t, h.Shoal("service", "rm", "first"))
	testbed.Must(t, h.Shoal(second...))
	testbed.Eventually(t, patience, func() error {
		_, err := answers(outside, url(h, "8080"), 1)
		return err
	})

	create(t, h, "--name", "any", "--publish", "80", testbed.WebV1)
	create(t, h, "--name", "more", "--publish", "80", testbed.WebV1)
	ports := map[uint32]string{}
	for _, name := range []string{"any", "more"} {
		p := service(t, h, name).Endpoint.Ports
		if len(p) != 1 || p[0].PublishedPort < 30000 || ports[p[0].PublishedPort] != "" {
			t.Fatalf("%s: ports %v", name, p)
		}
		ports[p[0].PublishedPort] = name
		served(t, outside, url(h, strconv.Itoa(int(p[0].PublishedPort))), 1)
	}
	// An update that does not change ports must keep the automatically assigned port.
	update(t, h, "--label-add", "a=b", "any")
	if p := service(t, h, "any").Endpoint.Ports[0].PublishedPort; ports[p] != "any" {
		t.Errorf("the automatic port moved to %d", p)
	}
}

// portMoves checks that changing a service's published ports does not replace its tasks, because the
// routing mesh publishes the ports.
func portMoves(t *testing.T, h, outside *testbed.Host) {
	create(t, h, "--name", "web", "--replicas", "2", "--publish", "8080:80", testbed.WebV1)
	before := ids(t, h, "web")

	update(t, h, "--publish-add", "8081:80", "web")
	for _, port := range []string{"8080", "8081"} {
		testbed.Eventually(t, patience, func() error {
			_, err := answers(outside, url(h, port), 2)
			return err
		})
	}
	update(t, h, "--publish-rm", "80", "--publish-add", "8082:80", "web")
	testbed.Eventually(t, patience, func() error {
		for _, port := range []string{"8080", "8081"} {
			if err := reach(outside, h.IP.String()+":"+port); err == nil {
				return fmt.Errorf("port %s still answers", port)
			}
		}
		_, err := answers(outside, url(h, "8082"), 2)
		return err
	})
	if after := ids(t, h, "web"); !maps.Equal(before, after) {
		t.Errorf("tasks were replaced: %v, before %v", after, before)
	}
	if out := testbed.Must(t, h.Shoal("service", "ls", "--format", "{{.Ports}}")); strings.TrimSpace(out) != "*:8082->80/tcp" {
		t.Errorf("service ls shows ports %q", out)
	}
}
