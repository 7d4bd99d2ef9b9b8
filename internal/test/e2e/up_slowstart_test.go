package e2e

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// slowProject has a database that converts its data until the other services have failed to reach it.
// These services are a job, a service that is restarted, and one that is not.
const slowProject = `
x-app: &app
  image: %[1]s
  stop_grace_period: 0s
  deploy: {update_config: {monitor: 3s}}
  volumes: ["marks:/marks"]
  command: [sh, -c, "webapp get http://db/ && exec webapp; touch /marks/$$NAME-$$VERSION; exit 1"]
  depends_on: [db]
services:
  db:
    image: %[1]s
    stop_grace_period: 0s
    volumes: ["data:/data", "marks:/marks:ro"]
    command:
      - sh
      - -c
      - |
        echo half >/data/format
        for name in always never job; do until [ -e /marks/$$name-$$VERSION ]; do sleep 1; done; done
        sleep 6; echo $$VERSION >/data/format; exec webapp
    healthcheck: {test: [CMD, webapp, get, "http://127.0.0.1/"], interval: 1s, retries: 2}
  always: {<<: *app, restart: always, environment: {NAME: always}}
  never: {<<: *app, restart: "no", environment: {NAME: never}}
  job:
    <<: *app
    command: [sh, -c, "webapp get http://db/ || { touch /marks/job-$$VERSION; exit 1; }"]
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
volumes:
  data:
  marks: {labels: [shoal.overlap=true]}
`

func TestSlowDatabaseFailsNoDeployment(t *testing.T) {
	t.Parallel()
	m, _ := node(t)
	project := testbed.NewProject(t, m, "slow")
	up := func(image string) testbed.Result {
		project.Write("compose.yaml", fmt.Sprintf(slowProject, image))
		result := project.Shoal("up", "--pull", "never")
		testbed.Must(t, result)
		return result
	}
	up(testbed.WebV1)
	contains(t, up(testbed.WebV2).Stderr, "its new image has written to its data")
	contains(t, testbed.Must(t, m.Shoal("exec", "slow_db.1", "cat", "/data/format")), "v2")
	for _, task := range []string{"slow_always.1", "slow_never.1"} {
		contains(t, testbed.Must(t, m.Shoal("exec", task, "sh", "-c", "echo $VERSION")), "v2")
	}
}
