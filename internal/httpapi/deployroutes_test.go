package httpapi

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	shoalcli "github.com/shoal-cluster/shoal/cli"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// TestDeploymentWithWrongRoutePort checks the exit code and the release of a deployment whose tasks run, but refuse the
// connections of their route.
func TestDeploymentWithWrongRoutePort(t *testing.T) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv("DOCKER_HOST", noEngine)
	const file = `services: {web: {image: "app:1", deploy: {labels: {shoal.http: shop.test, shoal.http.port: "%d"},
  update_config: {failure_action: pause}}}}`
	s := newShop(t)
	s.must(s.deploy(fmt.Sprintf(file, 80), deploy.Options{}, nil))

	// The task keeps running. Its node's report is stored in advance, so that the deployment cannot miss the report.
	digest := api.RouteDigest(map[string]string{"shoal.http": "shop.test", "shoal.http.port": "81"})
	s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error {
		task, _ := tx.Tasks.One(store.ByService, s.service("web").ID)
		task = api.Clone(task)
		task.Listening = &api.Listening{Route: &api.RouteProbe{Digest: digest, Closed: []uint16{81}, Others: []uint16{80}, Overdue: true}}
		return tx.Put(task)
	}))

	var out bytes.Buffer
	args := []string{"shoal", "--host", "unix://" + s.socket, "stack", "deploy", "--resolve-image", "never", "-c", "-", "shop"}
	code := shoalcli.App{Build: testBuild}.Run(t.Context(), args, strings.NewReader(fmt.Sprintf(file, 81)), &out, &out)
	if code != 1 || !strings.Contains(out.String(), "port 81") {
		t.Errorf("exit code %d, want 1 and the port:\n%s", code, &out)
	}
	if releases := s.history(); len(releases) != 2 || releases[0].Result != api.ReleaseFailed || !strings.Contains(releases[0].Problem, "port 81") {
		t.Errorf("history: %+v", releases)
	}
}
