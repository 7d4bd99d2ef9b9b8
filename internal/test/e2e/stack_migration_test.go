package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// migratedStack has a migration job that refuses a newer schema, and a pre-update command that fails in version 3.
const migratedStack = `
x-app: &app
  image: %[1]s
  stop_grace_period: 0s
  environment: {STEP: "%[2]d"}
  volumes: ["db:/db"]
services:
  migrate:
    <<: *app
    command: [sh, -c, 'echo $$STEP >> /db/runs; test $$(sort /db/runs | tail -1) = $$STEP']
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
  web:
    <<: *app
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      update_config: {monitor: 200ms}
      labels: {shoal.before: "sh -c 'test $$STEP != 3'"}
  a-worker:
    <<: *app
    deploy: {update_config: {monitor: 200ms}}
volumes:
  db:
`

// migrationsRunOnce checks that a rollback does not repeat a migration, that a failed one keeps the old version running, and
// that the next deployment retries a failed job.
func migrationsRunOnce(t *testing.T, h *testbed.Host) {
	s := stack{dir: t.TempDir(), m: h}
	deploy := func(step, code int, more ...string) {
		s.write(t, "stack.yml", fmt.Sprintf(migratedStack, testbed.WebV1, step))
		s.deploy(t, code, "stack.yml", "blog", more...)
	}
	want := func(step, runs string) {
		t.Helper()
		for _, service := range []string{"blog_web", "blog_a-worker"} {
			out := testbed.Must(t, h.Shoal("exec", service+".1", "sh", "-c", "echo $STEP: $(cat /db/runs)"))
			if got := strings.TrimSpace(out); got != step+": "+runs {
				t.Fatalf("%s has the version and migrations %q, want %s: %s", service, got, step, runs)
			}
		}
	}
	deploy(1, 0)
	deploy(2, 0)
	testbed.Must(t, h.Shoal("stack", "rollback", "blog"))
	deploy(1, 0)
	want("1", "1 2")
	deploy(3, 2, "--detach")
	want("1", "1 2 3")

	// Migration 2 refuses the newer schema. After the database is repaired, the same file runs the job again.
	deploy(2, 1)
	testbed.Must(t, h.Shoal("exec", "blog_web.1", "rm", "/db/runs"))
	deploy(2, 0)
	want("2", "2")
}
