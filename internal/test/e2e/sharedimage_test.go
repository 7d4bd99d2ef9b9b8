package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// sharedImage checks that only one node pulls an image from its registry when several nodes need the image.
func sharedImage(t *testing.T, bed *testbed.Bed) {
	m := bed.Host(0)
	registry, err := bed.StartRegistry(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	image, dir := registry+"/app:v1", t.TempDir()
	stack{dir: dir, m: m}.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nCOPY Dockerfile /\n")
	testbed.Must(t, m.Docker("build", "-q", "-t", "app:v1", dir)) // the workers do not have the last layer of this image
	if err := m.Push(t.Context(), "app:v1", image); err != nil {
		t.Fatal(err)
	}
	testbed.Must(t, m.Shoal("service", "create", "--name", "app", "--update-monitor", "300ms",
		"--mode", "global", "--constraint", "node.role==worker", image))
	testbed.Eventually(t, patience, running(t, m, "app", 2))
	contains(t, service(t, m, "app").Spec.TaskTemplate.ContainerSpec.Image, image+"@sha256:")
	log, err := os.ReadFile(filepath.Join(bed.Client().Dir(), "log", "registry.log"))
	if err != nil {
		t.Fatal(err)
	}
	asked := map[string]bool{}
	for line := range strings.Lines(string(log)) {
		for _, w := range bed.Hosts()[1:] {
			if strings.Contains(line, "/blobs/") && strings.Contains(line, w.IP.String()) {
				asked[w.Name] = true
			}
		}
	}
	if len(asked) != 1 {
		t.Errorf("these nodes asked the registry for layers: %v\n%s", asked, log)
	}
}
