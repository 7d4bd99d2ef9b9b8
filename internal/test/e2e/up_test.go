package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const upFile = `
services:
  web:
    image: %s
    env_file: app.env
    stop_grace_period: 0s
    ports: ["${PORT}:80"]
    volumes: ["data:/data", "kept:/kept", "./uploads:/uploads", /anonymous]
    deploy:
      update_config: {monitor: 300ms}
volumes:
  data:
  kept: %s
`

// TestUp runs "shoal up" and "shoal down" with several projects on one node.
func TestUp(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 0)
	// This subtest comes first, because it lists all volumes.
	t.Run("up and down", func(t *testing.T) { upAndDown(t, bed) })
	t.Run("keeps a server serving", func(t *testing.T) { upKeepsAServerServing(t, bed) })
	t.Run("compose commands", func(t *testing.T) { composeCommands(t, bed.Host(0)) })
	t.Run("sidecars", func(t *testing.T) { sidecarsShareNamespaces(t, bed.Host(0)) })
}

// upKeepsAServerServing makes three mistakes that Swarm's rules would accept. None may succeed or last.
func upKeepsAServerServing(t *testing.T, bed *testbed.Bed) {
	m := bed.Host(0)
	project := testbed.NewProject(t, m, "blog")
	up := func(code int, fields string) string {
		t.Helper()
		const quick = "stop_grace_period: 0s, deploy: {update_config: {monitor: 3s}, rollback_config: {monitor: 300ms}}"
		project.Write("compose.yaml", fmt.Sprintf("services: {web: {image: '%s', %s, %s}}", testbed.WebV1, quick, fields))
		r := project.Shoal("up", "--pull", "never")
		if r.Code != code {
			t.Fatalf("%s: exit code %d, want %d:\n%s%s", fields, r.Code, code, r.Stdout, r.Stderr)
		}
		served(t, bed.Client(), url(m, "8080"), 1)
		return r.Stdout + r.Stderr
	}
	contains(t, up(0, "ports: ['8080:80']"), m.IP.String()+":8080")
	before := ids(t, m, "blog_web")

	optional := up(0, "ports: ['8080:80', '8081:81']")
	contains(t, optional, m.IP.String()+":8080", "no task listens on port 81", "only on port 80")
	if strings.Contains(optional, m.IP.String()+":8081") {
		t.Errorf("a closed port is listed as reachable:\n%s", optional)
	}
	contains(t, up(2, "ports: ['8080:3000']"), "published port 8080", "only on port 80")
	contains(t, testbed.Must(t, m.Shoal("service", "inspect", "blog_web")), "update rolled back due to failure")
	contains(t, up(2, "ports: ['8080:80'], command: [sh, -c, 'echo usage']"), "usage")
	contains(t, up(2, "ports: ['8080:80'], command: [sh, -c, 'echo usage'], restart: 'no'"), "must keep running", "usage")
	if after := ids(t, m, "blog_web"); !maps.Equal(before, after) {
		t.Errorf("the task that served was replaced: %v, then %v", before, after)
	}
}

// upAndDown follows a Compose project from its first deployment to the removal of its data.
func upAndDown(t *testing.T, bed *testbed.Bed) {
	m := bed.Host(0)
	const image = "127.0.0.1:9/shop:local"
	testbed.Must(t, m.EngineDocker("tag", testbed.WebV1, image))
	own, other := testbed.NewProject(t, m, "one/shop"), testbed.NewProject(t, m, "two/shop")
	for _, p := range []*testbed.Project{own, other} {
		p.Write("compose.yaml", fmt.Sprintf(upFile, image, "{}"))
		p.Write(".env", "PORT=8080")
		p.Write("app.env", `export GREETING="two words" # comment`)
	}

	contains(t, testbed.Must(t, own.Shoal("up", "--pull", "never")), m.IP.String()+":8080")
	served(t, bed.Client(), url(m, "8080"), 1)
	testbed.Must(t, m.Shoal("exec", "shop_web", "sh", "-c", `echo "$GREETING" >/data/file`))
	contains(t, testbed.Must(t, own.Shoal("down")),
		"shop_data: to delete it, add --volumes", "shop_kept: to delete it, add --volumes", "shoal volume rm shop_uploads-")

	// The data still belongs to the first folder.
	refused(t, other.Shoal("up", "--pull", "never"), "another folder")
	refused(t, other.Shoal("down", "--volumes"), "another folder")
	testbed.Must(t, own.Shoal("up", "--pull", "never"))
	contains(t, testbed.Must(t, m.Shoal("exec", "shop_web", "cat", "/data/file")), "two words\n")

	// An image that is built again under the same name is deployed.
	testbed.Must(t, m.EngineDocker("tag", testbed.WebV2, image))
	testbed.Must(t, own.Shoal("up"))
	for _, a := range served(t, bed.Client(), url(m, "8080"), 1) {
		if a.Version != "v2" {
			t.Errorf("version %s runs after the image has changed", a.Version)
		}
	}

	// A volume that has become external still has the stack's label.
	testbed.Must(t, own.Shoal("down"))
	own.Write("compose.yaml", fmt.Sprintf(upFile, image, "{external: true, name: shop_kept}"))
	refused(t, own.Shoal("down", "--purge"), "requires --volumes")
	contains(t, testbed.Must(t, own.Shoal("down", "--volumes")), "shoal volume undelete shoal-trash.shop_data.")
	kept := lines(testbed.Must(t, m.Shoal("volume", "ls", "--quiet")))
	if len(kept) != 2 || kept[0] != "shop_kept" || !strings.HasPrefix(kept[1], "shop_uploads-") {
		t.Errorf("only the external volume and the data of ./uploads should be left: %q", kept)
	}
	if left := lines(testbed.Must(t, m.EngineDocker("volume", "ls", "--quiet"))); slices.Contains(left, "shop_data") {
		t.Errorf("the engine still has the data: %q", left)
	}
}
