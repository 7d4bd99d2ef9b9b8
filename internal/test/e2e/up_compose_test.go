package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const commandsFile = `
x-quick: &quick
  image: %s
  pull_policy: never
  stop_grace_period: 0s
  deploy: {update_config: {monitor: 300ms}}
services:
  db:
    <<: *quick
    command: sh -c 'trap "touch /reloaded" HUP; touch /ready; while true; do sleep 0.1; done'
    healthcheck: {test: [CMD, test, -f, /ready], interval: 200ms, start_period: 1m, start_interval: 200ms}
  web:
    <<: *quick
    environment: {RELEASE: %s}
    depends_on: {db: {condition: service_healthy}}
  tests:
    <<: *quick
    profiles: [tests]
    restart: "no"
    command: sh -c 'echo last words; exit 7'
`

// composeCommands takes a project through the commands of "shoal compose".
func composeCommands(t *testing.T, m *testbed.Host) {
	project := testbed.NewProject(t, m, "notes")
	compose := func(args ...string) string {
		t.Helper()
		return strings.TrimSpace(testbed.Must(t, project.Shoal(append([]string{"compose"}, args...)...)))
	}
	expect := func(want string, args ...string) {
		t.Helper()
		if got := compose(args...); got != want {
			t.Fatalf("compose %s printed %q, want %q", args, got, want)
		}
	}
	states := []string{"ps", "--all", "--format", "{{.Name}} {{.State}}"}

	project.Write("compose.yaml", fmt.Sprintf(commandsFile, testbed.WebV1, "one"))
	expect("one", "run", "--rm", "web", "sh", "-c", "echo $RELEASE")
	compose("start")
	expect("db", "ps", "--services")
	compose("up", "-d")

	// A one-off command gets the new files, while the service keeps its container.
	before := compose("ps", "-q", "web")
	project.Write("compose.yaml", fmt.Sprintf(commandsFile, testbed.WebV1, "two"))
	expect("two", "run", "--no-deps", "web", "sh", "-c", "echo $RELEASE")
	expect(before, "ps", "-q", "web")
	contains(t, testbed.Must(t, project.Shoal("exec", "web", "env")), "RELEASE=one")

	contains(t, compose("top", "web"), "webapp")
	compose("kill", "-s", "HUP", "db")
	compose("exec", "db", "sh", "-c", "for i in $(seq 600); do test -f /reloaded && exit; sleep 0.1; done; exit 1")
	compose("stop", "web")
	expect("notes_db.1 running\nnotes_web.1 exited", states...)
	refused(t, project.Shoal("compose", "exec", "web", "true"), `service "web" is not running`)
	compose("rm", "-f")
	expect("notes_db.1 running", states...)

	tests := project.Shoal("compose", "up", "--exit-code-from", "tests", "tests")
	if tests.Code != 7 || tests.Stdout != "tests-1  | last words\ntests-1 exited with code 7\n" {
		t.Errorf("the tests ended with exit code %d and this output:\n%s%s", tests.Code, tests.Stdout, tests.Stderr)
	}

	refused(t, project.Shoal("compose", "run", "-v", "./out:/out", "web"), "does not have this folder")
	name := compose("run", "--no-deps", "-d", "-p", "8097:80", "-v", "out:/out", "-e", "TEXT={{ a }}", "web")
	served(t, m, url(m, "8097"), 1)
	testbed.Must(t, project.Shoal("exec", name, "sh", "-c", "echo $TEXT >/out/text"))
	compose("kill", name)
	expect("{{ a }}", "run", "--no-deps", "-v", "out:/in:ro", "web", "cat", "/in/text")
	testbed.Must(t, m.Shoal("exec", "notes-db-1", "true"))

	compose("--profile", "tests", "down")
	expect("", states...)
}
