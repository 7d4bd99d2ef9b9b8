package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	shoalrelease "github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/datadir"
	"github.com/shoal-cluster/shoal/internal/test/releasetest"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// runClient runs a command of a shoal binary against a host's daemon, which may be of another version.
func runClient(t *testing.T, binary string, h *testbed.Host, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return testbed.Must(t, h.Run(ctx, append([]string{binary}, args...)...))
}

// isTooOldToDeploy reports whether a client is of the last release, and the host's daemon of this version.
func isTooOldToDeploy(t *testing.T, binary string, h *testbed.Host) bool {
	return binary == buildReleased(t) && h.ShoalBinary() != binary
}

// refusesDeployments checks that each way to deploy a project gives an old client one error, and changes nothing.
func refusesDeployments(t *testing.T, binary string, h *testbed.Host, name string) {
	files := stack{dir: t.TempDir()}
	files.write(t, "password", "sesame")
	files.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\n")
	files.write(t, "stack.yml", fmt.Sprintf(clientStack, "one", 1))
	files.write(t, "files.yml", `services: {web: {image: "`+testbed.WebV1+`", volumes: ["./password:/password:ro"]}}`)
	files.write(t, "compose.yml", "services: {web: {build: .}, worker: {build: .}}")
	for _, command := range []string{
		"stack deploy --resolve-image never -c $0/stack.yml $1",
		"stack deploy --resolve-image never -c $0/stack.yml --preview draft $1",
		"up -f $0/compose.yml -p $1",
		"up -f $0/files.yml -p $1 --pull never",
		"compose -f $0/compose.yml -p $1 run web true",
		"deploy --name $1 $0",
	} {
		r := h.Run(t.Context(), "sh", "-c", `"$2" `+command, files.dir, name, binary)
		refused(t, r, "install shoal "+shoalrelease.Number)
		if output := r.Stdout + r.Stderr; strings.Count(output, "too old") != 1 {
			t.Errorf("%s does not print the error once:\n%s", command, output)
		}
	}
	for _, list := range []string{"stack ls", "network ls", "secret ls", "image ls"} {
		if got := testbed.Must(t, h.Docker(strings.Fields(list)...)); strings.Contains(got, name) {
			t.Errorf("a refused deployment has changed %s:\n%s", list, got)
		}
	}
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
	web := deployWithClient(t, binary, h, h, name, 1)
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
	removeWithClient(t, binary, h, h, name)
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
	contains(t, shoal("swarm", "maintenance"), "Cluster version")
	shoal("notify", "add", "--no-test", "--name", name, "webhook", "http://127.0.0.1:9/")
	contains(t, shoal("notify", "ls"), name, "webhook")
	shoal("notify", "rm", name)
	files := stack{dir: t.TempDir()}
	files.write(t, "passphrase", datadir.Passphrase)
	passphrase, backup := filepath.Join(files.dir, "passphrase"), filepath.Join(files.dir, "cluster.backup")
	contains(t, shoal("backup", "save", "--passphrase-file", passphrase, backup), "4 nodes")
}

// deployWithClient plans, deploys, updates and rolls back a stack, and updates its service. It returns the name of
// the service. The first release has the given number of replicas, and the second release has one. While a manager runs
// the last release, that works only if the client, the host and the leader all do. Otherwise the deployment must be
// refused, and the client creates the stack's objects one by one.
func deployWithClient(t *testing.T, binary string, h, leader *testbed.Host, name string, replicas int) string {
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
	files.write(t, "stack.yml", fmt.Sprintf(clientStack, "one", replicas))
	deploy := []string{"stack", "deploy", "--resolve-image", "never", "-c", path, name}
	released := buildReleased(t)
	switch {
	case isTooOldToDeploy(t, binary, h):
		refusesDeployments(t, binary, h, name+"-refused")
		createStackObjects(t, binary, h, name, filepath.Join(files.dir, "password"))
	case binary != released || leader.ShoalBinary() != released:
		refused(t, h.Run(t.Context(), append([]string{binary}, deploy...)...), "runs", "shoal swarm upgrade")
		createStackObjects(t, binary, h, name, filepath.Join(files.dir, "password"))
	default:
		contains(t, shoal("stack", "plan", "--resolve-image", "never", "-c", path, name), web)
		shoal(deploy...)
		files.write(t, "stack.yml", fmt.Sprintf(clientStack, "two", 1))
		shoal(deploy...)
		hasSetting("two")
		contains(t, shoal("stack", "rollback", name), "Release 3 of stack "+name+": succeeded")
		contains(t, shoal("stack", "history", name), "rollback to 1")
	}
	contains(t, shoal("stack", "ls"), name)
	hasSetting("one")
	shoal("service", "update", "--detach", "--no-resolve-image", "--env-add", "SETTING=four", web)
	shoal("service", "rollback", "--detach", web)
	hasSetting("one")
	shoal("service", "update", "--no-resolve-image", "--env-add", "SETTING=three", web)
	contains(t, shoal("service", "inspect", web), "SETTING=three")
	return web
}

// createStackObjects creates what clientStack describes. It fails if a refused deployment has left any of these objects.
func createStackObjects(t *testing.T, binary string, h *testbed.Host, name, passwordFile string) {
	label := "--label=" + api.StackLabel + "=" + name
	runClient(t, binary, h, "network", "create", "--driver", "overlay", label, name+"_default")
	runClient(t, binary, h, "secret", "create", label, name+"_password", passwordFile)
	runClient(t, binary, h, "service", "create", "--no-resolve-image", label, "--name", name+"_web", "--env", "SETTING=one",
		"--network", name+"_default", "--secret", "source="+name+"_password,target=password",
		"--update-monitor", "300ms", "--rollback-monitor", "300ms", "--stop-grace-period", "100ms", testbed.WebV1)
}

// createWithClient creates a service outside of any stack, waits until it runs, and removes it.
func createWithClient(t *testing.T, binary string, h *testbed.Host, name string) {
	runClient(t, binary, h, "service", "create", "--no-resolve-image", "--name", name,
		"--update-monitor", "300ms", "--stop-grace-period", "100ms", testbed.WebV1)
	contains(t, runClient(t, binary, h, "service", "ls", "--filter", "name="+name), name, "1/1")
	runClient(t, binary, h, "service", "rm", name)
}

// removeWithClient removes a stack, and checks that it is gone. A new client needs a new daemon and a new leader for that.
func removeWithClient(t *testing.T, binary string, h, leader *testbed.Host, name string) {
	if released := buildReleased(t); binary != released && (h.ShoalBinary() == released || leader.ShoalBinary() == released) {
		refused(t, h.Run(t.Context(), binary, "stack", "rm", name), "runs", "shoal swarm upgrade")
		binary = released
	}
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
	if same == buildReleased(t) {
		// The daemon does not know the request, or forwards it to a leader that does not.
		for _, h := range []*testbed.Host{leader, follower} {
			r := h.Run(t.Context(), other, "node", "rm", "--drain", follower.Name)
			refused(t, r, "node "+leader.Name+" still runs "+releasetest.LastNumber, "shoal swarm upgrade")
		}
	}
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
				deployWithClient(t, c.binary, c.host, leader, name, c.replicas)
				removeWithClient(t, c.binary, c.host, leader, name)
				createWithClient(t, c.binary, c.host, name+"-alone")
			})
		})
	}
	running.Wait()
}
