package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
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
      update_config: {monitor: 300ms}
      rollback_config: {monitor: 300ms}
secrets:
  password: {file: password}
`

// useClient runs the everyday commands of a client against a manager of another version. It gives a name to
// what it creates, and removes it again. TestVolumeUpgrade has the commands for volumes.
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

	web := name + "_web"
	file("password", "sesame")
	for _, setting := range []string{"one", "two"} {
		path := file("stack.yml", fmt.Sprintf(clientStack, setting))
		contains(t, shoal("stack", "plan", "--resolve-image", "never", "-c", path, name), web)
		shoal("stack", "deploy", "--resolve-image", "never", "-c", path, name)
	}
	contains(t, shoal("service", "inspect", web), "SETTING=two")
	contains(t, shoal("stack", "rollback", name), "Release 3 of stack "+name+": succeeded")
	contains(t, shoal("service", "inspect", web), "SETTING=one")
	contains(t, shoal("stack", "history", name), "rollback to 1")
	shoal("service", "update", "--no-resolve-image", "--env-add", "SETTING=three", web)
	contains(t, shoal("exec", web, "sh", "-c", "echo $SETTING $(cat /run/secrets/password)"), "three sesame")
	contains(t, shoal("service", "logs", web), "listening on")
	contains(t, shoal("service", "ps", web), web+".1", "Running")
	contains(t, shoal("service", "ls"), web, "1/1")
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
	contains(t, shoal("audit"), web)
	shoal("stack", "rm", name)
}
