package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// mountedClient runs a shoal command inside a container that has the shoal binary. The command connects to
// the API socket that is mounted at Docker's default socket path.
func mountedClient(h *testbed.Host, container string, command ...string) testbed.Result {
	return h.Exec(context.Background(), nil, container, append([]string{"/shoal", "--host", "unix:///var/run/docker.sock"}, command...)...)
}

// TestSockets tests the API socket at its usual path, and then at Docker's path.
func TestSockets(t *testing.T) {
	t.Parallel()
	h, _ := node(t)
	t.Run("mounted", func(t *testing.T) { mountedSocket(t, h) })
	t.Run("as Docker", func(t *testing.T) { dockerSocket(t, h) })
}

// mountedSocket checks that containers that mount the API socket, as Traefik, Portainer's agent and
// others do, can still reach the daemon after every daemon restart.
func mountedSocket(t *testing.T, h *testbed.Host) {
	binary := h.ShoalBinary()
	testbed.Must(t, h.Docker("run", "-d", "--name", "agent", "-v", "/run/shoal.sock:/var/run/docker.sock", "-v", binary+":/shoal:ro", testbed.WebV1))
	create(t, h, "--name", "agents", "--mount", "type=bind,source=/run/shoal.sock,target=/var/run/docker.sock", "--mount", "type=bind,source="+binary+",target=/shoal", testbed.WebV1)
	containers := []string{"agent"}
	for _, id := range ids(t, h, "agents") {
		containers = append(containers, id)
	}
	for name, end := range map[string]func(context.Context) error{"killed": h.KillShoal, "stopped": h.StopShoal} {
		do(t, end)
		refused(t, mountedClient(h, "agent", "node", "ls"), "cannot reach the shoal daemon")
		refused(t, h.Shoal("node", "ls"), "cannot reach the shoal daemon")
		if err := h.StartShoal(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, c := range containers {
			if got := strings.TrimSpace(testbed.Must(t, mountedClient(h, c, "node", "ls", "--format", "{{.Hostname}}"))); got != "h1" {
				t.Errorf("after the daemon was %s, %s sees the nodes %q", name, c, got)
			}
		}
	}
}

const agentStack = `
services:
  agent:
    image: ` + testbed.WebV1 + `
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - BINARY:/shoal:ro
    deploy: {update_config: {monitor: 300ms}}
`

// moveEngine makes shoal serve Docker's default socket path. It renames the engine's socket, which keeps
// working under any name.
func moveEngine(t *testing.T, h *testbed.Host) {
	t.Helper()
	do(t, h.StopShoal)
	testbed.Must(t, h.Run(t.Context(), "mv", "/run/docker.sock", "/run/docker-engine.sock"))
	startAsDocker(t, h)
}

func startAsDocker(t *testing.T, h *testbed.Host) {
	t.Helper()
	if err := h.StartShoal(t.Context(), "--socket", "/var/run/docker.sock", "--docker-host", "unix:///run/docker-engine.sock"); err != nil {
		t.Fatal(err)
	}
}

// dockerSocket tests running shoal on Docker's default socket path, with the engine on a different socket.
func dockerSocket(t *testing.T, h *testbed.Host) {
	do(t, h.StopShoal)
	refused(t, h.Run(t.Context(), h.ShoalBinary(), "daemon", "--socket", "/var/run/docker.sock"), "are both /var/run/docker.sock", "shoal system docker-socket on")
	refused(t, h.Run(t.Context(), "env", "DOCKER_HOST=unix:///run/shoal.sock", h.ShoalBinary(), "daemon"), "are both /run/shoal.sock")
	moveEngine(t, h)
	for _, r := range []testbed.Result{h.Shoal("node", "ls"), h.EngineDocker("node", "ls"), h.Docker("node", "ls")} {
		contains(t, testbed.Must(t, r), "h1")
	}
	file := filepath.Join(t.TempDir(), "stack.yml")
	if err := os.WriteFile(file, []byte(strings.Replace(agentStack, "BINARY", h.ShoalBinary(), 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, h.Shoal("stack", "deploy", "--resolve-image", "never", "-c", file, "agents"))
	for _, c := range ids(t, h, "agents_agent") {
		do(t, h.KillShoal)
		startAsDocker(t, h)
		contains(t, testbed.Must(t, mountedClient(h, c, "service", "ls")), "agents_agent")
	}
}
