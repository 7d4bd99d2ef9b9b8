package e2e

import (
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// containerPorts checks that a standalone container on a cluster network publishes its ports on its node,
// as it would on the engine's own networks.
func containerPorts(t *testing.T, h, outside *testbed.Host) {
	host := h.IP.String()
	testbed.Must(t, h.Docker("network", "create", "-d", "overlay", "--attachable", "open"))
	run := func(name string, args ...string) testbed.Result {
		return h.Docker(append(append([]string{"run", "-d", "--name", name, "--network", "open"}, args...), testbed.WebV1)...)
	}
	open := func(port string) {
		t.Helper()
		for _, a := range served(t, outside, url(h, port), 1) {
			if a.ClientIP() != outside.IP.String() {
				t.Errorf("port %s: the container saw %s, want %s", port, a.ClientIP(), outside.IP)
			}
		}
	}
	testbed.Must(t, run("front", "-p", "8095:80", "-p", "8095:80/udp", "-p", "127.0.0.1:8096:80", "-p", "80"))
	open("8095")
	testbed.Eventually(t, patience, func() error {
		r, err := outside.AskUDP(host+":8095", "hello", time.Second)
		if err == nil && r.ClientIP() != outside.IP.String() {
			t.Errorf("UDP: the container saw %s", r.ClientIP())
		}
		return err
	})
	served(t, h, "http://127.0.0.1:8096/", 1)
	if err := reach(outside, host+":8096"); err == nil {
		t.Error("a port on 127.0.0.1 is open to others")
	}
	mapped := testbed.Must(t, h.Docker("port", "front", "80/tcp"))
	random := ""
	for line := range strings.Lines(mapped) {
		if _, port, err := net.SplitHostPort(strings.TrimSpace(line)); err == nil && port != "8095" && port != "8096" {
			random = port
		}
	}
	if random == "" || !strings.Contains(mapped, "0.0.0.0:8095\n") || !strings.Contains(mapped, "127.0.0.1:8096\n") {
		t.Fatalf("docker port: %q", mapped)
	}
	open(random)
	if out := testbed.Must(t, h.Docker("ps", "--filter", "name=front", "--format", "{{.Ports}}")); !strings.Contains(out, "0.0.0.0:8095->80/tcp") || !strings.Contains(out, "0.0.0.0:8095->80/udp") || !strings.Contains(out, "127.0.0.1:8096->80/tcp") {
		t.Errorf("docker ps: %q", out)
	}

	// A port can be used by only one owner, and the conflict error names that owner.
	create(t, h, "--name", "web", "--publish", "8090:80", testbed.WebV1)
	testbed.Must(t, h.EngineDocker("run", "-d", "--name", "plain", "-p", "8091:80", testbed.WebV1))
	listener, err := h.Listen("tcp4", ":8092")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for port, owner := range map[string]string{"8090": "service web", "8091": "container plain", "8092": "another process", "8095": "container front", "127.0.0.1:8095": "container front"} {
		refused(t, run("late", "-p", port+":80"), "is already in use on node h1 by ", owner)
		testbed.Must(t, h.Docker("rm", "-f", "late"))
	}
	refused(t, h.Shoal("service", "create", "-d", "--name", "late", "--no-resolve-image", "--publish", "8095:80", testbed.WebV1), "8095/tcp", "h1", "container front")
	// A task does not start if the container already uses its host-mode port, and the task's error says why.
	testbed.Must(t, h.Shoal("service", "create", "-d", "--name", "beside", "--mode", "global", "--no-resolve-image", "--publish", "mode=host,published=8095,target=80", testbed.WebV1))
	shown(t, func() testbed.Result { return h.Shoal("service", "ps", "--no-trunc", "beside") }, "port 8095/tcp is already in use on node h1 by container front")
	open("8095")
	testbed.Must(t, h.Shoal("service", "rm", "beside"))
	testbed.Must(t, run("range", "-p", "8095-8097:80"))
	if out := testbed.Must(t, h.Docker("port", "range", "80")); out != "0.0.0.0:8097\n" && out != "0.0.0.0:8096\n" {
		t.Errorf("the free port of a range: %q", out)
	}

	// The container's ports keep working while the shoal daemon is down, and are restored after the container
	// or the engine restarts.
	if err := h.KillShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	open("8095")
	if err := h.StartShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, h.Shoal("node", "ls"))
	create(t, h, "--name", "change", "--publish", "8098:80", testbed.WebV1) // Creating this service updates the routing mesh.
	open("8095")
	if out := testbed.Must(t, h.Docker("port", "front", "80/udp")); out != "0.0.0.0:8095\n" {
		t.Errorf("after a restart of the daemon: %q", out)
	}
	testbed.Must(t, h.Docker("restart", "-t", "1", "front"))
	open("8095")

	// The published port keeps working when a cluster network is connected to the running container and
	// disconnected again.
	testbed.Must(t, h.Docker("network", "connect", "open", "plain"))
	open("8091")
	testbed.Must(t, h.Docker("network", "disconnect", "open", "plain"))
	open("8091")

	testbed.Must(t, h.Docker("rm", "-f", "front"))
	testbed.Eventually(t, patience, func() error {
		if err := reach(outside, host+":8095"); err == nil {
			return fmt.Errorf("the port of a removed container is open")
		}
		return nil
	})
	testbed.Must(t, run("next", "-p", "8095:80"))
	open("8095")
}

// portOnAddress checks that a service's port can be published on a single IP address only.
func portOnAddress(t *testing.T, h, outside *testbed.Host) {
	host := h.IP.String()
	create(t, h, "--name", "db", "--publish", "5432:80", "--label", "shoal.host-ip=127.0.0.1", testbed.WebV1)
	create(t, h, "--name", "own", "--publish", "mode=host,published=5433,target=80", "--label", "shoal.host-ip=127.0.0.1", testbed.WebV1)
	for _, port := range []string{"5432", "5433"} {
		served(t, h, "http://127.0.0.1:"+port+"/", 1)
		for _, from := range []*testbed.Host{h, outside} {
			if err := reach(from, host+":"+port); err == nil {
				t.Errorf("port %s on 127.0.0.1 is open on %s", port, host)
			}
		}
	}
	shown(t, func() testbed.Result { return h.Docker("ps", "--filter", "name=own", "--format", "{{.Ports}}") }, "127.0.0.1:5433->80/tcp")
	before := ids(t, h, "db")
	update(t, h, "--label-add", "shoal.host-ip="+host, "db")
	served(t, outside, url(h, "5432"), 1)
	if err := reach(h, "127.0.0.1:5432"); err == nil {
		t.Error("the port is still open on 127.0.0.1")
	}
	if after := ids(t, h, "db"); !maps.Equal(before, after) {
		t.Errorf("another address replaced the task: %v, before %v", after, before)
	}
}
