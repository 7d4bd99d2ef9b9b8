package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/datadir"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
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

// useStacks runs everyday commands for stacks and services with a shoal client against a manager of another version.
// It creates objects with the given name and removes them again. TestVolumeUpgrade covers the volume commands.
func useStacks(t *testing.T, binary string, h *testbed.Host, name string) {
	shoal := func(args ...string) string {
		t.Helper()
		return runClient(t, binary, h, args...)
	}
	web := deployWithClient(t, binary, h, name, 1)
	contains(t, shoal("exec", web, "sh", "-c", "echo $SETTING $(cat /run/secrets/password)"), "three sesame")
	contains(t, shoal("service", "logs", web), "listening on")
	contains(t, shoal("service", "ps", web), web+".1", "Running")
	contains(t, shoal("service", "ls", "--filter", "name="+web), web, "1/1")
	contains(t, shoal("network", "ls"), name+"_default")

	token := strings.TrimSpace(shoal("token", "create", "--role", "view", "--stack", name, name))
	if got := strings.TrimSpace(shoal("--token", token, "service", "ls", "--format", "{{.Name}}")); got != web {
		t.Errorf("the token sees the services %q, want %s", got, web)
	}
	shoal("token", "rm", name)
	contains(t, shoal("audit", "--tail", "all"), web)
	removeWithClient(t, binary, h, name)
}

// useCluster is like useStacks, for the commands that need no stack.
func useCluster(t *testing.T, binary string, h *testbed.Host, name string) {
	shoal := func(args ...string) string {
		t.Helper()
		return runClient(t, binary, h, args...)
	}
	contains(t, shoal("node", "ls"), h.Name, "Leader")
	contains(t, shoal("node", "inspect", "--pretty", h.Name), h.Name, "Ready")
	createWithClient(t, binary, h, name+"-alone")
	contains(t, shoal("df"), h.Name)
	shoal("notify", "add", "--no-test", "--name", name, "webhook", "http://127.0.0.1:9/")
	contains(t, shoal("notify", "ls"), name, "webhook")
	shoal("notify", "rm", name)
	files := stack{dir: t.TempDir()}
	files.write(t, "passphrase", datadir.Passphrase)
	passphrase, backup := filepath.Join(files.dir, "passphrase"), filepath.Join(files.dir, "cluster.backup")
	contains(t, shoal("backup", "save", "--passphrase-file", passphrase, backup), "4 nodes")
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
	hasSetting := func(value string) {
		t.Helper()
		contains(t, fmt.Sprint(service(t, h, web).Spec.TaskTemplate.ContainerSpec.Env), "SETTING="+value)
	}
	files.write(t, "password", "sesame")
	for _, setting := range []string{"one", "two"} {
		files.write(t, "stack.yml", fmt.Sprintf(clientStack, setting, replicas))
		replicas = 1
		contains(t, shoal("stack", "plan", "--resolve-image", "never", "-c", path, name), web)
		shoal("stack", "deploy", "--resolve-image", "never", "-c", path, name)
	}
	contains(t, shoal("stack", "ls"), name)
	hasSetting("two")
	contains(t, shoal("stack", "rollback", name), "Release 3 of stack "+name+": succeeded")
	hasSetting("one")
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
// three combinations only work with stacks and services, and start fewer containers. All run concurrently.
func useAllClients(t *testing.T, name string, leader, follower *testbed.Host) {
	same, other := leader.ShoalBinary(), follower.ShoalBinary()
	if same == other {
		t.Fatalf("%s and %s run the same version", leader.Name, follower.Name)
	}
	var running sync.WaitGroup
	running.Go(func() {
		t.Run("other client at the leader with stacks", func(t *testing.T) { useStacks(t, other, leader, name+"-all") })
	})
	running.Go(func() {
		t.Run("other client at the leader with the cluster", func(t *testing.T) { useCluster(t, other, leader, name+"-all") })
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
