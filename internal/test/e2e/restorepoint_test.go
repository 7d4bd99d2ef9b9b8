package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const pointProject = `
x-quick: &quick
  stop_grace_period: 0s
  deploy: {update_config: {monitor: 300ms}}
services:
  migrate:
    image: %[1]s
    entrypoint: [sh, -c, "echo schema-%[2]d >> /data/rows"]
    volumes: ["data:/data"]
  web:
    <<: *quick
    image: %[1]s
    ports: ["8080:80"]
    volumes: ["data:/data", "./conf:/conf"]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes:
  data:
`

// TestRestorePoints follows a Compose project through a bad migration, a rehearsal and a move of its data.
func TestRestorePoints(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	m := bed.Host(0)
	project := testbed.NewProject(t, m, "shop")
	project.Write("conf/settings", "sent\n")
	up := func(image string, version int, flags ...string) string {
		t.Helper()
		project.Write("compose.yaml", fmt.Sprintf(pointProject, image, version))
		return testbed.Must(t, project.Shoal(append([]string{"up", "--pull", "never"}, flags...)...))
	}
	in := func(stack, script string) testbed.Result { return m.Shoal("exec", stack+"_web", "sh", "-c", script) }
	has := func(stack, want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(testbed.Must(t, in(stack, "cat /data/rows /conf/state"))), " "); got != want {
			t.Fatalf("stack %s has the data %q, want %q", stack, got, want)
		}
	}
	up(testbed.WebV1, 1)
	testbed.Must(t, in("shop", "echo order-1 >> /data/rows; echo one > /conf/state"))
	shown(t, func() testbed.Result { return m.Shoal("volume", "ls") }, "shop_conf.files-")
	contains(t, m.Shoal("stack", "rollback", "--with-data", "--to", "1", "shop").Stderr, "release 1 of stack shop has no restore point")

	contains(t, up(testbed.WebV2, 2), "Saving the data of release 1 as a restore point")
	testbed.Must(t, in("shop", "echo order-2 >> /data/rows; echo two > /conf/state"))
	contains(t, testbed.Must(t, m.Shoal("stack", "history", "shop")), "DATA")

	// The preview gets the data, migrates only its copy, and reaches nothing outside.
	const preview = "shop--trial"
	up(testbed.WebV2, 3, "--preview", "trial", "--with-data")
	has(preview, "schema-1 order-1 schema-2 order-2 schema-3 two")
	has("shop", "schema-1 order-1 schema-2 order-2 two")
	connect := "nc -w 20 " + m.IP.String() + " 8080 </dev/null"
	testbed.Must(t, in("shop", connect))
	if ports := service(t, m, preview+"_web").Endpoint.Ports; len(ports) > 0 {
		t.Errorf("the preview publishes %v", ports)
	}
	testbed.Must(t, m.Shoal("stack", "allow", preview, "ports"))
	contains(t, up(testbed.WebV2, 3, "--preview", "trial"), "-> 80/tcp")
	contains(t, in(preview, connect).Stderr, "refused")
	up(testbed.WebV2, 3, "--preview", "trial", "--allow", "outbound")
	testbed.Must(t, in(preview, connect))
	testbed.Must(t, m.Shoal("stack", "rm", preview))

	contains(t, testbed.Must(t, m.Shoal("stack", "rollback", "--with-data", "--dry-run", "shop")), "undoes all writes to", "shop_data", "dry run")
	for _, down := range []string{"down --volumes --dry-run", "compose --dry-run down --volumes"} {
		contains(t, testbed.Must(t, project.Shoal(strings.Fields(down)...)), "Volume shop_data would be moved to the trash")
	}
	contains(t, testbed.Must(t, project.Shoal("compose", "rm", "--stop", "--dry-run", "web")), "Service shop_web would be removed")
	has("shop", "schema-1 order-1 schema-2 order-2 two")

	// The point stays on its node, and the rollback brings the volumes back there.
	other := m.Name
	if strings.Contains(testbed.Must(t, m.Shoal("service", "ps", "--format", "{{.Node}}", "shop_web")), other) {
		other = bed.Host(1).Name
	}
	testbed.Must(t, m.Shoal("volume", "move", "--all", "shop_data", other))
	rollback := m.Shoal("stack", "rollback", "--with-data", "shop")
	testbed.Must(t, rollback)
	contains(t, rollback.Stderr, "undoes all writes to", "returns from node "+other)
	has("shop", "schema-1 order-1 one")
	contains(t, service(t, m, "shop_web").Spec.TaskTemplate.ContainerSpec.Image, testbed.WebV1)

	testbed.Must(t, m.Shoal("stack", "rollback", "--with-data", "--to", "2", "shop"))
	has("shop", "schema-1 order-1 schema-2 order-2 two")

	t.Run("the node of the data and the points is retired", func(t *testing.T) {
		// The last rollback has taken the data to the node with the point of release 2.
		old, rest := m, bed.Host(1)
		if other != m.Name {
			old, rest = rest, m
			refused(t, old.Shoal("swarm", "leave"), "has the last copy of", "volume shop_data", "restore point", "node rm --drain")
		}
		testbed.Must(t, in("shop", "echo order-3 >> /data/rows"))
		testbed.Must(t, m.Shoal("node", "promote", bed.Host(1).Name))
		hasRoles(t, m, map[string]string{m.Name: "Ready Leader", bed.Host(1).Name: "Ready Reachable"})
		// The first rollback has set data aside on the node, which cannot move. The command runs on the node that it removes.
		refused(t, old.Shoal("node", "rm", "--drain", old.Name), "the set-aside data shop_data.until-", "--force")
		contains(t, testbed.Must(t, old.Shoal("node", "rm", "--drain", "--force", old.Name)), "moved from "+old.Name+" to "+rest.Name)
		contains(t, testbed.Must(t, old.Shoal("info", "--format", "{{.Swarm.LocalNodeState}}")), "inactive")
		hasRoles(t, rest, map[string]string{rest.Name: "Ready Leader"})
		m = rest
		has("shop", "schema-1 order-1 schema-2 order-2 order-3 two")
		testbed.Must(t, m.Shoal("stack", "rollback", "--with-data", "--to", "2", "shop"))
		has("shop", "schema-1 order-1 schema-2 order-2 two")
	})
}

// TestRestorePointsAcrossRenames has a service that migrates its data at each start.
func TestRestorePointsAcrossRenames(t *testing.T) {
	t.Parallel()
	const file = `
services:
  %[1]s:
    image: %[2]s
    entrypoint: [sh, -c, "echo %[1]s >> /data/rows; exec sleep 1000"]
    volumes: ["data:/data"]
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 300ms}}
volumes:
  data:
`
	m := swarmOf(t, 1, 0).Host(0)
	project := testbed.NewProject(t, m, "shop")
	up := func(name, image string) string {
		t.Helper()
		project.Write("compose.yaml", fmt.Sprintf(file, name, image))
		return testbed.Must(t, project.Shoal("up", "--pull", "never", "--remove-orphans"))
	}
	up("one", testbed.WebV1)
	contains(t, up("two", testbed.WebV2), "the data of release 1 as a restore point")
	testbed.Must(t, project.Shoal("down"))
	contains(t, up("three", testbed.WebV1), "the data of release 2 as a restore point")
	contains(t, testbed.Must(t, m.Shoal("stack", "rollback", "shop")), "the data of release 3 as a restore point")
	refused(t, m.Shoal("stack", "rollback", "--with-data", "shop"), "nothing was changed", "--to 3", "before release 4 (rollback to 2)", "--to 1")
	testbed.Must(t, m.Shoal("stack", "rollback", "--with-data", "--to", "3", "shop"))
	contains(t, testbed.Must(t, m.Shoal("exec", "shop_three", "cat", "/data/rows")), "one\ntwo\nthree\nthree")
	testbed.Must(t, m.Shoal("stack", "rollback", "--with-data", "--to", "1", "shop"))
	contains(t, testbed.Must(t, m.Shoal("exec", "shop_one", "cat", "/data/rows")), "one\none")
}
