package e2e

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestAddressesInUse tests conflicts with IP ranges that the host uses. The engine's default bridge has the
// subnet that the cluster would choose first, and later the host gets a route that overlaps the ingress
// network. Every container must be reachable at its own port, and new tasks must get IP addresses from
// another subnet.
func TestAddressesInUse(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 1)
	h, client := bed.Host(0), bed.Client()
	do(t, h.StopEngine)
	setBridgeAddress(t, h, "10.56.0.1/24")
	do(t, h.StartEngine)
	testbed.Must(t, h.Shoal("swarm", "init"))
	refused(t, h.Docker("network", "create", "-d", "overlay", "--subnet", "10.56.0.0/25", "x"),
		"subnet 10.56.0.0/25 overlaps 10.56.0.0/24 (Docker network bridge), which node "+h.Name+" uses itself")

	create(t, h, "--name", "web", "--replicas", "2", "--publish", "8080:80", testbed.WebV1)
	for i, name := range []string{"one", "two"} {
		port := fmt.Sprint(9001 + i)
		testbed.Must(t, h.EngineDocker("run", "-d", "--name", name, "--hostname", name, "-p", port+":80", testbed.WebV1))
		testbed.Eventually(t, patience, func() error {
			a, err := client.Get(url(h, port))
			if err == nil && a.Hostname != name {
				t.Fatalf("%s answers for container %s", a.Hostname, name)
			}
			return err
		})
	}
	testbed.Eventually(t, patience, func() error {
		_, err := answers(client, url(h, "8080"), 2)
		return err
	})

	first := ingressAddress(t, tasks(t, h, "web")[0]).Masked()
	testbed.Must(t, h.Run(t.Context(), "ip", "route", "add", first.String(), "via", client.IP.String()))
	testbed.Eventually(t, patience, func() error {
		if said := h.Shoal("doctor").Stdout; !strings.Contains(said, "this host already uses the overlapping range "+first.String()+" (route by ") {
			return fmt.Errorf("the doctor does not say so: %s", said)
		}
		return nil
	})
	testbed.Must(t, h.Shoal("service", "scale", "web=3"))
	testbed.Eventually(t, patience, running(t, h, "web", 3))
	beside := 0
	for _, task := range tasks(t, h, "web") {
		if !first.Contains(ingressAddress(t, task).Addr()) {
			beside++
		}
	}
	if beside != 1 {
		t.Errorf("%d tasks have addresses outside of %s, want the new one alone", beside, first)
	}
	testbed.Eventually(t, patience, func() error {
		_, err := answers(client, url(h, "8080"), 3)
		return err
	})
}

func setBridgeAddress(t *testing.T, h *testbed.Host, bip string) {
	t.Helper()
	file := filepath.Join(h.Dir(), "etc/docker/daemon.json")
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	config := map[string]any{}
	if err := json.Unmarshal(raw, &config); err != nil {
		t.Fatal(err)
	}
	config["bip"] = bip
	if raw, err = json.Marshal(config); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, raw, 0o644); err != nil {
		t.Fatal(err)
	}
}

func ingressAddress(t *testing.T, task swarm.Task) netip.Prefix {
	t.Helper()
	for _, at := range task.NetworksAttachments {
		if at.Network.Spec.Ingress {
			return netip.MustParsePrefix(at.Addresses[0])
		}
	}
	t.Fatalf("task %s has no address on the ingress network", task.ID)
	return netip.Prefix{}
}
