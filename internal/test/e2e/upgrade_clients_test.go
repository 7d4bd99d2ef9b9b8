package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"shoal/internal/test/datadir"
	"shoal/internal/test/testbed"
)

// runClient runs a command of a shoal binary against a host's daemon, which may be of another version.
func runClient(t *testing.T, binary string, h *testbed.Host, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return testbed.Must(t, h.Run(ctx, append([]string{binary}, args...)...))
}

const clientStack = `
services:
  web:
    image: ` + testbed.WebV1 + `
    stop_grace_period: 100ms
    environment: [SETTING=%s]
    secrets: [password]
    deploy:
      replicas: %d
      update_config: {monitor: 300ms}
      rollback_config: {monitor: 300ms}
secrets:
  password: {file: password}
`

// useClient runs everyday commands with a shoal client against a manager of another version. It creates
// objects with the given name and removes them again. TestVolumeUpgrade covers the volume commands.
func useClient(t *testing.T, binary string, h *testbed.Host, name string) {
	if binary == h.ShoalBinary() {
		t.Fatalf("%s runs the client's version", h.Name)
	}
	shoal := func(args ...string) string {
		t.Helper()
		return runClient(t, binary, h, args...)
	}
	files := stack{dir: t.TempDir()}
	file := func(name, content string) string {
		files.write(t, name, content)
		return filepath.Join(files.dir, name)
	}
	contains(t, shoal("node", "ls"), h.Name, "Leader")
	contains(t, shoal("node", "inspect", "--pretty", h.Name), h.Name, "Ready")

	createWithClient(t, binary, h, name+"-alone")
	web := deployWithClient(t, binary, h, name, 1)
	contains(t, shoal("exec", web, "sh", "-c", "echo $SETTING $(cat /run/secrets/password)"), "three sesame")
	contains(t, shoal("service", "logs", web), "listening on")
	contains(t, shoal("service", "ps", web), web+".1", "Running")
	contains(t, shoal("service", "ls", "--filter", "name="+web), web, "1/1")
	contains(t, shoal("network", "ls"), name+"_default")
	contains(t, shoal("df"), h.Name)

	token := strings.TrimSpace(shoal("token", "create", "--role", "view", "--stack", name, name))
	if got := strings.TrimSpace(shoal("--token", token, "service", "ls", "--format", "{{.Name}}")); got != web {
		t.Errorf("the token sees the services %q, want %s", got, web)
	}
	shoal("token", "rm", name)
	shoal("notify", "add", "--no-test", "--name", name, "webhook", "http://127.0.0.1:9/")
	contains(t, shoal("notify", "ls"), name, "webhook")
	shoal("notify", "rm", name)
	saved := shoal("backup", "save", "--passphrase-file", file("passphrase", datadir.Passphrase), filepath.Join(files.dir, "cluster.backup"))
	contains(t, saved, "4 nodes")
	contains(t, shoal("audit", "--tail", "all"), web)
	removeWithClient(t, binary, h, name)
}

// deployWithClient plans, deploys, updates and rolls back a stack, and updates its service. It returns the name of
// the service. The first release has the given number of replicas, and the second release has one.
func deployWithClient(t *testing.T, binary string, h *testbed.Host, name string, replicas int) string {
	shoal := func(args ...string) string {
		t.Helper()
		return runClient(t, binary, h, args...)
	}
	files := stack{dir: t.TempDir()}
	path, web := filepath.Join(files.dir, "stack.yml"), name+"_web"
	files.write(t, "password", "sesame")
	for _, setting := range []string{"one", "two"} {
		files.write(t, "stack.yml", fmt.Sprintf(clientStack, setting, replicas))
		replicas = 1
		contains(t, shoal("stack", "plan", "--resolve-image", "never", "-c", path, name), web)
		shoal("stack", "deploy", "--resolve-image", "never", "-c", path, name)
	}
	contains(t, shoal("stack", "ls"), name)
	contains(t, shoal("service", "inspect", web), "SETTING=two")
	contains(t, shoal("stack", "rollback", name), "Release 3 of stack "+name+": succeeded")
	contains(t, shoal("service", "inspect", web), "SETTING=one")
	contains(t, shoal("stack", "history", name), "rollback to 1")
	shoal("service", "update", "--no-resolve-image", "--env-add", "SETTING=three", web)
	contains(t, shoal("service", "inspect", web), "SETTING=three")
	return web
}

// createWithClient creates a service outside of any stack, waits until it runs, and removes it.
func createWithClient(t *testing.T, binary string, h *testbed.Host, name string) {
	runClient(t, binary, h, "service", "create", "--no-resolve-image", "--name", name,
		"--update-monitor", "300ms", "--stop-grace-period", "100ms", testbed.WebV1)
	contains(t, runClient(t, binary, h, "service", "ls", "--filter", "name="+name), name, "1/1")
	runClient(t, binary, h, "service", "rm", name)
}

// removeWithClient removes a stack, and checks that it is gone.
func removeWithClient(t *testing.T, binary string, h *testbed.Host, name string) {
	runClient(t, binary, h, "stack", "rm", name)
	if left := runClient(t, binary, h, "service", "ls", "--quiet", "--filter", "name="+name+"_"); strings.TrimSpace(left) != "" {
		t.Errorf("stack %s still has the services %s", name, left)
	}
}

// useAllClients runs the client of each release against the leader, and against a follower of the other release,
// which forwards the requests. The client that differs from the leader runs all everyday commands there. The other
// three combinations only work with stacks and services, and start fewer containers. All four run concurrently.
func useAllClients(t *testing.T, name string, leader, follower *testbed.Host) {
	same, other := leader.ShoalBinary(), follower.ShoalBinary()
	var running sync.WaitGroup
	running.Go(func() {
		t.Run("other client at the leader", func(t *testing.T) { useClient(t, other, leader, name+"-all") })
	})
	for i, c := range []struct {
		title, binary string
		host          *testbed.Host
		replicas      int // A follower of the other release must forward the wait for a rolling update, so that case needs a task.
	}{
		{"same client at the leader", same, leader, 0},
		{"same client at the follower", same, follower, 1},
		{"other client at the follower", other, follower, 1},
	} {
		running.Go(func() {
			t.Run(c.title, func(t *testing.T) {
				name := fmt.Sprint(name, i)
				deployWithClient(t, c.binary, c.host, name, c.replicas)
				removeWithClient(t, c.binary, c.host, name)
				createWithClient(t, c.binary, c.host, name+"-alone")
			})
		})
	}
	running.Wait()
}
