package e2e

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// stackFile is a stack file that uses every feature once. The Docker CLI supports only version 3 of the
// Compose format, so its copy of the file uses the short form of depends_on.
const stackFile = `
version: "3.8"
x-web: &web
  image: ` + testbed.WebV1 + `
  stop_grace_period: 1s
x-quick: &quick {monitor: 300ms}
services:
  db:
    <<: *web
    secrets: [password]
    networks: [back]
    environment:
      HEALTHY_AFTER: 1s
      FOLDED: >
        one \
          two
    healthcheck: {test: [CMD, webapp, healthcheck], interval: 2s, retries: 50}
    deploy:
      placement: {constraints: [node.role == manager]}
      update_config: *quick
  front:
    <<: *web
    DEPENDS
    networks: [back, default]
    ports: ["8080:80"]
    configs: [{source: motd, target: /etc/motd}]
    deploy:
      replicas: 2
      update_config: {<<: *quick, order: start-first}
  agent:
    <<: *web
    configs: [{source: settings, target: /etc/settings}]
    deploy: {mode: global, update_config: *quick}
networks:
  back:
secrets:
  password: {file: ./password}
configs:
  motd: {file: ./motd}
  settings: {file: ./settings}
`

// TestStack repeatedly deploys a stack on two hosts, with shoal and with the Docker CLI. Each deployment may
// replace only the tasks of services that have changed.
func TestStack(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	m, w := bed.Host(0), bed.Host(1)
	testbed.Must(t, m.Shoal("swarm", "init", "--advertise-addr", m.IP.String()))
	token := strings.TrimSpace(testbed.Must(t, m.Shoal("swarm", "join-token", "-q", "worker")))
	testbed.Must(t, w.Shoal("swarm", "join", "--token", token, m.IP.String()+":2377"))

	s := stack{dir: t.TempDir(), m: m}
	s.write(t, "stack.yml", strings.Replace(stackFile, "DEPENDS", "depends_on: {db: {condition: service_healthy}}", 1))
	s.write(t, "docker.yml", strings.Replace(stackFile, "DEPENDS", "depends_on: [db]", 1))
	s.write(t, "password", "s3cret")
	s.write(t, "settings", "a=b")
	s.write(t, "motd", "first")

	out := s.deploy(t, 0, "stack.yml", "app")
	contains(t, out, "Creating network app_back", "Creating secret app_password", "Creating config app_motd",
		"Service app_front waits for app_db: service_healthy")
	if healthy, created := strings.Index(out, "app_db     1 out of 1"), strings.Index(out, "Creating service app_front"); healthy < 0 || created < healthy {
		t.Errorf("app_front did not wait for app_db:\n%s", out)
	}
	served(t, bed.Client(), url(w, "8080"), 2)
	contains(t, testbed.Must(t, m.Shoal("exec", "app_front.1", "webapp", "get", "http://db/")), `"path":"/"`)
	for task, says := range map[string]string{"app_db.1 cat /run/secrets/password": "s3cret", "app_front.2 cat /etc/motd": "first"} {
		if got := testbed.Must(t, m.Shoal(append([]string{"exec"}, strings.Fields(task)...)...)); got != says {
			t.Errorf("%s: %q", task, got)
		}
	}
	contains(t, testbed.Must(t, m.Shoal("stack", "services", "app")), "app_agent", "2/2", "app_db", "1/1", "app_front", "*:8080->80/tcp")
	contains(t, testbed.Must(t, m.Shoal("stack", "ps", "app")), "app_front.1", "app_front.2", "app_db.1", "h1", "h2")
	contains(t, testbed.Must(t, m.Docker("stack", "ls")), "app", "3")

	t.Run("Again", func(t *testing.T) {
		before := s.tasks(t)
		contains(t, s.deploy(t, 0, "stack.yml", "app"), "app_db", "nothing to change")
		testbed.Must(t, m.Docker("stack", "deploy", "--resolve-image", "never", "-c", filepath.Join(s.dir, "docker.yml"), "app"))
		if after := s.tasks(t); !maps.Equal(before, after) {
			t.Errorf("the same file replaced tasks:\n%v\n%v", before, after)
		}
	})
	t.Run("Changed", func(t *testing.T) {
		before := s.tasks(t)
		s.write(t, "motd", "second")
		contains(t, testbed.Must(t, m.Shoal("stack", "plan", "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml"), "app")),
			"config app_motd: tasks are replaced", "service app_front: tasks are replaced", "replace 2, remove 0; 6 unchanged")
		index := strings.TrimSpace(testbed.Must(t, m.Shoal("stack", "plan", "--resolve-image", "never", "--format", "{{.Index}}", "-c", filepath.Join(s.dir, "stack.yml"), "app")))
		contains(t, s.deploy(t, 0, "stack.yml", "app", "--if-index", index), "Updating config app_motd to version 2")
		contains(t, s.deploy(t, 1, "stack.yml", "app", "--if-index", index), "the cluster has changed since the plan was made")
		after := s.tasks(t)
		for name, id := range before {
			if front := strings.HasPrefix(name, "app_front."); front == (after[name] == id) {
				t.Errorf("%s was %s and is %s", name, id, after[name])
			}
		}
		if got := testbed.Must(t, m.Shoal("exec", "app_front.1", "cat", "/etc/motd")); got != "second" {
			t.Errorf("the config that was changed says %q", got)
		}
	})
	t.Run("ByDocker", func(t *testing.T) { // a Docker Swarm manager would refuse to change a secret
		before := s.tasks(t)
		s.write(t, "password", "changed")
		contains(t, testbed.Must(t, m.Shoal("stack", "plan", "--resolve-image", "never", "-c", filepath.Join(s.dir, "stack.yml"), "app")),
			"secret app_password: tasks are replaced", "content changed, used by app_db")
		testbed.Must(t, m.Docker("stack", "deploy", "--resolve-image", "never", "-c", filepath.Join(s.dir, "docker.yml"), "app"))
		reads(t, m, m, "app_db", "cat /run/secrets/password", "changed")
		after := s.tasks(t)
		for name, id := range before {
			if db := strings.HasPrefix(name, "app_db."); db == (after[name] == id) {
				t.Errorf("%s was %s and is %s", name, id, after[name])
			}
		}
	})
	t.Run("Quota", func(t *testing.T) { // 5 tasks are running, including one on each host
		before := s.tasks(t)
		testbed.Must(t, m.Shoal("quota", "set", "app", "--tasks", "6", "--ports", "8080-8089"))
		text, err := os.ReadFile(filepath.Join(s.dir, "stack.yml"))
		if err != nil {
			t.Fatal(err)
		}
		s.write(t, "large.yml", strings.Replace(string(text), "replicas: 2", "replicas: 4", 1))
		plan := m.Shoal("stack", "plan", "--resolve-image", "never", "-c", filepath.Join(s.dir, "large.yml"), "app")
		for _, refusal := range []string{
			plan.Stdout, s.deploy(t, 1, "large.yml", "app"),
			m.Docker("service", "scale", "--detach", "app_front=4").Stderr,
		} {
			contains(t, refusal, "the quota of stack app has no room for service app_front (tasks: 5 of 6 used, 2 more wanted)")
		}
		if after := s.tasks(t); plan.Code != 1 || !maps.Equal(before, after) {
			t.Errorf("plan ended with %d, and what was refused changed tasks:\n%v\n%v", plan.Code, before, after)
		}
		contains(t, testbed.Must(t, m.Shoal("quota", "ls")), "5 / 6", "8080-8089")
		testbed.Must(t, m.Shoal("quota", "rm", "app"))
	})
	t.Run("Fails", s.fails)

	testbed.Must(t, m.Shoal("stack", "rm", "--detach=false", "app", "failing"))
	for _, kind := range []string{"stack", "service", "secret", "config"} {
		if left := lines(testbed.Must(t, m.Shoal(kind, "ls", "--format", "{{.Name}}"))); len(left) > 0 {
			t.Errorf("%s ls after rm: %q", kind, left)
		}
	}
	if left := lines(testbed.Must(t, m.Shoal("network", "ls", "--filter", "driver=overlay", "--format", "{{.Name}}"))); len(left) != 1 {
		t.Errorf("networks after rm: %q, want only ingress", left)
	}

	// This subtest comes last, because the worker leaves the cluster.
	t.Run("LogsOutliveTasks", func(t *testing.T) { logsOutliveTasks(t, m, w) })
}

// stack is a directory of files to deploy from a host.
type stack struct {
	dir string
	m   *testbed.Host
}

func (s stack) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// deploy deploys a stack file and returns all output. It fails the test if the exit code differs from code.
func (s stack) deploy(t *testing.T, code int, file, name string, more ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	args := append([]string{s.m.ShoalBinary(), "stack", "deploy", "--resolve-image", "never", "-c", filepath.Join(s.dir, file)}, more...)
	r := s.m.Run(ctx, append(args, name)...)
	if r.Code != code {
		t.Fatalf("stack deploy ended with %d, want %d:\n%s%s", r.Code, code, r.Stdout, r.Stderr)
	}
	return r.Stdout + r.Stderr
}

// tasks returns the IDs of the tasks whose desired state is running, by name.
func (s stack) tasks(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, line := range lines(testbed.Must(t, s.m.Shoal("stack", "ps", "--no-trunc", "--filter", "desired-state=running",
		"--format", "{{.Name}} {{.ID}}", "app"))) {
		name, id, _ := strings.Cut(line, " ")
		out[name] = id
	}
	return out
}

// fails checks that a deployment whose task fails exits with 1, and shows the output of the container. The simulation's
// action try-exit-codes checks the other exit codes.
func (s stack) fails(t *testing.T) {
	s.write(t, "failing.yml", `
services:
  it:
    image: `+testbed.WebV1+`
    stop_grace_period: 0s
    command: [sh, -c, "echo why it fails; exit 3"]
    deploy: {restart_policy: {condition: none}}
`)
	contains(t, s.deploy(t, 1, "failing.yml", "failing"), "failing_it.1", "non-zero exit (3)", "| why it fails")
}
