package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// imageWithVolume is the test image with the instruction VOLUME /state.
const imageWithVolume = testbed.Web + ":volume"

// fieldsProject uses the Compose fields whose effect only real containers show. Each run of a step adds a line to a
// file in the volume runs. The step seed fails while that volume has a file named fail.
const fieldsProject = `
x-quick: &quick
  image: ` + testbed.WebV1 + `
  stop_grace_period: 1s
  deploy: {update_config: {monitor: 300ms}}
services:
  db:
    <<: *quick
    image: ` + imageWithVolume + `
    container_name: blog_postgres
    environment: {RELEASE: "%[1]d", FORMAT: "{{.Name}}"}
    volumes: [/data, "runs:/runs", "/var/lib/made/by/up:/host"]
  seed:
    image: ` + testbed.WebV1 + `
    command: [sh, -c, "echo %[1]d >>/runs/seed; test ! -e /runs/fail"]
    volumes: ["runs:/runs"]
  step:
    <<: *quick
    command: [sh, -c, "echo ran >>/runs/step"]
    volumes: ["runs:/runs"]
  app:
    <<: *quick
    restart: "no"
    links: ["db:database"]
    healthcheck: {test: [CMD, webapp, get, "http://app/"], interval: 1h, start_period: 1h, start_interval: 500ms}
    depends_on: {seed: {condition: %[2]s}}
  sealed:
    <<: *quick
    network_mode: none
    shm_size: 100m
    tmpfs: ["/run:exec"]
    security_opt: ["no-new-privileges:true"]
volumes: {runs: }
`

// TestUpHonorsComposeFields deploys projects with the Compose fields whose effect only real containers show.
func TestUpHonorsComposeFields(t *testing.T) {
	t.Parallel()
	m, _ := node(t)
	// This subtest comes first, because it requires that no container is left.
	t.Run("secret variables and hooks", func(t *testing.T) { secretVariablesAndHooks(t, m) })
	t.Run("project files", func(t *testing.T) { projectFiles(t, m) })
	t.Run("reruns and volumes", func(t *testing.T) { rerunsAndVolumes(t, m) })
	t.Run("peers", func(t *testing.T) { peersFindEachOther(t, m) })
}

// peersProject has services that become healthy only when they reach each other: by a service's name, by a replica's name
// and by a fixed IP address.
const peersProject = `
x-peer: &peer
  image: ` + testbed.WebV1 + `
  stop_grace_period: 0s
x-check: &check {interval: 1h, start_period: 1h, start_interval: 500ms}
services:
  a:
    <<: *peer
    healthcheck: {<<: *check, test: "webapp get http://172.28.9.2/ && webapp get http://ring-b-1/"}
  b:
    <<: *peer
    networks: {default: {ipv4_address: 172.28.9.2}}
    healthcheck: {<<: *check, test: "webapp get http://a/ && webapp get http://ring-a-1/"}
networks:
  default: {ipam: {config: [{subnet: 172.28.9.0/24}]}}
`

func peersFindEachOther(t *testing.T, m *testbed.Host) {
	project := testbed.NewProject(t, m, "ring")
	project.Write("compose.yaml", peersProject)
	testbed.Must(t, project.Shoal("up", "--pull", "never"))
	testbed.Must(t, project.Shoal("down"))
}

// rerunsAndVolumes deploys a project several times, and checks what runs again and which data survives.
func rerunsAndVolumes(t *testing.T, m *testbed.Host) {
	template := strings.TrimSpace(testbed.Must(t, m.EngineDocker("create", testbed.WebV1)))
	testbed.Must(t, m.EngineDocker("commit", "--change", "VOLUME /state", template, imageWithVolume))
	project := stack{dir: t.TempDir(), m: m}
	up := func(release int, condition string) testbed.Result {
		project.write(t, "compose.yaml", fmt.Sprintf(fieldsProject, release, condition))
		return m.Shoal("up", "--pull", "never", "-p", "blog", "-f", filepath.Join(project.dir, "compose.yaml"))
	}
	run := func(service, script string) string {
		t.Helper()
		return strings.Join(strings.Fields(testbed.Must(t, m.Shoal("exec", "blog_"+service+".1", "sh", "-c", script))), " ")
	}
	expect := func(service, script, want string) {
		t.Helper()
		if got := run(service, script); got != want {
			t.Errorf("%s: %s: got %q, want %q", service, script, got, want)
		}
	}
	const completed = "service_completed_successfully"

	testbed.Must(t, up(1, completed))
	run("app", "webapp get http://database/ && webapp get http://blog_postgres/")
	expect("db", "echo $FORMAT; echo a >/data/f; echo b >/state/f; echo c >/host/f", "{{.Name}}")
	// A one-off command gets its own anonymous volumes.
	testbed.Must(t, m.Shoal("run", "--like", "blog_db", "--", "sh", "-c", "test ! -e /data/f && test ! -e /state/f && echo x >/data/f"))
	expect("sealed", "grep -c eth /proc/net/dev; grep NoNewPrivs /proc/1/status", "0 NoNewPrivs: 1")
	contains(t, run("sealed", "grep ' /dev/shm ' /proc/mounts"), "size=102400k")
	if options := run("sealed", "grep ' /run ' /proc/mounts"); strings.Contains(options, "noexec") {
		t.Errorf("the tmpfs does not allow programs: %s", options)
	}

	// An unchanged project starts only the service that has exited.
	db := ids(t, m, "blog_db")
	for _, container := range ids(t, m, "blog_app") {
		testbed.Must(t, m.EngineDocker("kill", container))
	}
	shown(t, func() testbed.Result { return m.Shoal("service", "ps", "blog_app") }, "Failed")
	testbed.Must(t, up(1, completed))
	expect("app", "echo back", "back")
	expect("db", "cat /runs/seed /runs/step; touch /runs/fail", "1 ran")
	if after := ids(t, m, "blog_db"); !maps.Equal(db, after) {
		t.Errorf("an unchanged project replaced tasks: %v, then %v", db, after)
	}

	// A changed job runs again.
	if r := up(2, completed); r.Code != 1 {
		t.Fatalf("a failed job gave exit code %d:\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	// The failure has reverted the update of db, without running the job's earlier version again.
	expect("db", "echo $RELEASE; cat /data/f /state/f /host/f; rm /runs/fail", "1 a b c")
	testbed.Must(t, up(2, completed))
	expect("db", "echo $RELEASE; cat /runs/seed /runs/step", "2 1 2 2 ran")

	// The job becomes an ordinary service once nothing waits for it to complete.
	testbed.Must(t, up(2, "service_started"))
	if mode := service(t, m, "blog_seed").Spec.Mode; mode.Replicated == nil {
		t.Errorf("the mode of blog_seed is %+v", mode)
	}
}
