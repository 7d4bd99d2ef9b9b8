package e2e

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// stopOrderFile has services that write their names when they exit. The slow worker depends on web only through a job.
const stopOrderFile = `
x-common: &common
  image: %[1]s
  volumes: ['data:/data']
  entrypoint: [sh, -c, 'trap "sleep $$1; echo $$0 >>/data/rows; exit" TERM; while :; do sleep 1 & wait; done']
  deploy: {update_config: {monitor: 300ms}, rollback_config: {monitor: 300ms}, placement: {constraints: [node.role==manager]}}
services:
  web: {<<: *common, command: [web, "0"]}
  migrate: {image: %[1]s, entrypoint: ["true"], depends_on: [web]}
  worker: {<<: *common, command: [worker, "4"], depends_on: {migrate: {condition: service_completed_successfully}}}
  remote:
    image: %[1]s
    profiles: [remote]
    depends_on: [web]
    stop_grace_period: 1h
    deploy: {update_config: {monitor: 300ms}, placement: {constraints: [node.role==worker]}}
volumes: {data: {}}
`

// TestStopOrder checks that a service has exited before its dependencies get their stop signal.
func TestStopOrder(t *testing.T) {
	t.Parallel()
	cluster := swarmOf(t, 1, 1)
	m := cluster.Host(0)
	u := advisedUser{T: t, host: m, project: testbed.NewProject(t, m, "jobs"), stack: "jobs"}
	u.project.Write("compose.yaml", fmt.Sprintf(stopOrderFile, testbed.WebV1))
	u.succeeds(upWithoutPull)

	const (
		clearRows = "shoal exec jobs_web rm -f /data/rows"
		// $0 is the binary. The signal would not reach it through the shell function "shoal".
		interrupted = `"$0" down & while shoal service inspect jobs_worker >/dev/null 2>&1; do sleep 0.1; done; kill $!; wait; `
		drain       = `node=$(shoal node inspect -f '{{.ID}}' self) && shoal node update --availability drain --move-volumes=false $node &&
			while shoal node ps self | grep -q ' Running '; do sleep 0.1; done && shoal node update --availability active $node`
	)
	for _, stop := range []string{
		"shoal down", "shoal compose down", interrupted + "shoal down", "shoal compose rm -sf", "shoal stack rm --detach=false jobs", drain,
	} {
		u.succeeds(stop)
		u.succeeds(upWithoutPull)
		u.hasRows("worker web")
		u.succeeds(clearRows)
	}
	u.succeeds(interrupted + upWithoutPull)

	u.project.Write("compose.yaml", fmt.Sprintf(stopOrderFile, testbed.WebV2))
	u.succeeds(upWithoutPull + " --restore-point always")
	u.succeeds(clearRows)
	u.succeeds(u.find(u.succeeds("shoal stack rollback --with-data jobs"), `'([^']+)' undoes this rollback`))
	u.hasRows("worker web")

	u.succeeds(clearRows)
	u.project.Write("compose.yaml", fmt.Sprintf(stopOrderFile, testbed.WebV1))
	u.succeeds(upWithoutPull)
	u.hasRows("worker web")

	u.succeeds(clearRows)
	u.project.Write("compose.yaml", fmt.Sprintf("services: {other: {image: %s}}", testbed.WebV1))
	u.succeeds(upWithoutPull + " --remove-orphans")
	u.project.Write("compose.yaml", fmt.Sprintf(stopOrderFile, testbed.WebV1))
	u.succeeds(upWithoutPull + " --profile remote")
	u.hasRows("worker web")

	if err := cluster.Host(1).Crash(t.Context()); err != nil {
		t.Fatal(err)
	}
	u.succeeds("shoal down")
}
