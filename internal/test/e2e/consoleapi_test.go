package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// apiOnConsoleDomain runs the commands that "swarm update --ui-api" prints, through a worker, on a host that has only curl
// and a token.
func apiOnConsoleDomain(t *testing.T, bed *testbed.Bed) {
	manager, worker, outside := bed.Host(0), bed.Host(1).Name, bed.Client()
	token := strings.TrimSpace(testbed.Must(t, manager.Shoal("token", "create", "--role", "admin", "colleague")))
	folder := testbed.NewProject(t, manager, "runner").Dir
	// The host has no DNS, so the worker's host name stands for the domain.
	run := func(script string) testbed.Result {
		return outside.Run(t.Context(), "env", "--ignore-environment", "--chdir", folder, "PATH=/usr/bin:/bin", "HOME="+t.TempDir(),
			"DOCKER_HOST=unix:///no-engine.sock", "SHOAL_TOKEN="+token, "bash", "-ec", strings.ReplaceAll(script, "ops.test:", worker+":"))
	}
	printed := testbed.Must(t, manager.Shoal("swarm", "update", "--ui", "ops.test", "--ui-api"))
	recipe := regexp.MustCompile(`(?s)curl -fsS.*service ls`).FindString(printed)
	if recipe == "" {
		t.Fatalf("no commands were printed:\n%s", printed)
	}
	shown(t, func() testbed.Result { return run(recipe) }, "REPLICAS")
	testbed.Must(t, run("cmp shoal "+manager.ShoalBinary()))

	const shoal = "SHOAL_HOST=tcp://ops.test:443 ./shoal "
	testbed.Must(t, run(shoal+"service create --name remote --quiet --no-resolve-image "+testbed.WebV1))
	contains(t, testbed.Must(t, run("echo through | "+shoal+"exec -i remote cat")), "through")
	testbed.Must(t, run(shoal+"login --name ci tcp://ops.test:443 && ./shoal service rm remote"))
	contains(t, testbed.Must(t, manager.Shoal("audit")), "colleague", outside.IP.String())

	download, _, _ := strings.Cut(strings.Replace(recipe, "-o shoal", "-o other", 1), "chmod")
	refused(t, run(strings.Replace(download, "Authorization: Bearer ", "Cookie: __Host-shoal-0=", 1)), "401")
	// A connection that a worker can decrypt does not reach the API.
	const asConsole = `curl -fsSk --connect-to ::ops.test: -H "Authorization: Bearer $SHOAL_TOKEN" https://ops.test`
	refused(t, run(asConsole+"/shoal/binary"), "401")
	testbed.Must(t, manager.Shoal("swarm", "update", "--ui-api=false"))
	testbed.Eventually(t, patience, func() error {
		if result := run(shoal + "service ls"); !strings.Contains(result.Stderr, "--ui-api") {
			return fmt.Errorf("the API is off, and the client prints: %s%s", result.Stdout, result.Stderr)
		}
		return nil
	})
	refused(t, run(download), "pinned public key")
}
