package e2e

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestRenameOfBuiltDatabase renames a database, first without the hostname in its migration job.
func TestRenameOfBuiltDatabase(t *testing.T) {
	t.Parallel()
	const file = `
services:
  %[1]s:
    build: db
    entrypoint: [sh, -c, "echo %[1]s >> /data/rows; exec sleep 1000"]
    volumes: ["data:/data"]
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 300ms}}
  migrate:
    image: %[3]s
    entrypoint: [sh, -c, "test %[1]s = %[2]s"]
    depends_on: [%[1]s]
    deploy: {mode: replicated-job, restart_policy: {condition: none}}
volumes:
  data:
`
	m := swarmOf(t, 1, 0).Host(0)
	project := testbed.NewProject(t, m, "shop")
	project.Write("db/Dockerfile", "FROM "+testbed.WebV1+"\nENV ROLE=database\n")
	up := func(name, hostname string, flags ...string) testbed.Result {
		project.Write("compose.yaml", fmt.Sprintf(file, name, hostname, testbed.WebV1))
		return project.Shoal(append([]string{"up", "--pull", "never", "--remove-orphans"}, flags...)...)
	}
	testbed.Must(t, up("db", "db"))
	image := service(t, m, "shop_db").Spec.TaskTemplate.ContainerSpec.Image

	refused(t, up("sql", "db"), "shop_migrate still has it", "Nothing was changed")
	contains(t, up("sql", "db", "--yes").Stderr, "shop_migrate still has it", "stack shop was rolled back to release 1")
	contains(t, testbed.Must(t, m.Shoal("exec", "shop_db", "cat", "/data/rows")), "db\nsql\ndb")

	for range 2 {
		contains(t, testbed.Must(t, up("sql", "sql")), "Building service shop_sql: nothing has changed")
		contains(t, service(t, m, "shop_sql").Spec.TaskTemplate.ContainerSpec.Image, image)
	}
}
