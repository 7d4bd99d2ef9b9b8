package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// app is the name of an image that does not exist in any registry.
const app = "127.0.0.1:9/app:dev"

const appFile = `
version: "3.8"
services:
  web:
    image: ` + app + `
    stop_grace_period: 1s
    ports: ["8080:80"]
    deploy:
      replicas: 2
      update_config: {monitor: 300ms, parallelism: 2, failure_action: continue}
      rollback_config: {monitor: 300ms, parallelism: 2}
`

// TestLocalImages tests images that are in no registry.
func TestLocalImages(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	t.Run("rebuilt", func(t *testing.T) { rebuiltImage(t, bed) })
	t.Run("survives its node", func(t *testing.T) { imageSurvivesItsNode(t, bed) })
}

// rebuiltImage builds images on one node, without a registry. All nodes must be able to run these images.
// A rebuilt image may be used only after a new deployment, not when the service is scaled.
func rebuiltImage(t *testing.T, bed *testbed.Bed) {
	m, w := bed.Host(0), bed.Host(1)
	dir := t.TempDir()
	s := stack{dir: dir, m: m}
	s.write(t, "stack.yml", appFile)
	file := filepath.Join(dir, "stack.yml")

	build := func(h *testbed.Host, version string) (id string) {
		t.Helper()
		s.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nENV VERSION="+version+"\nCOPY Dockerfile /\n")
		testbed.Must(t, h.Docker("build", "-q", "-t", app, dir))
		return imageID(t, h, app)
	}
	serves := func(version string, n int) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			seen, err := answers(bed.Client(), url(m, "8080"), n)
			for _, a := range seen {
				if a.Version != version {
					return fmt.Errorf("%s is version %s, not %s", a.Task, a.Version, version)
				}
			}
			return err
		})
		if image := service(t, m, "app_web").Spec.TaskTemplate.ContainerSpec.Image; image != app {
			t.Errorf("the service shows the image %s", image)
		}
	}

	one := build(m, "one")
	testbed.Must(t, m.Shoal("stack", "deploy", "-c", file, "app"))
	serves("one", 2)
	if id := imageID(t, w, app); id != one {
		t.Errorf("the worker has %s as %s, not %s", id, app, one)
	}

	two := build(m, "two")
	testbed.Must(t, m.Shoal("service", "scale", "app_web=3"))
	serves("one", 3)
	contains(t, testbed.Must(t, m.Shoal("stack", "plan", "-c", file, "app")), "service app_web: tasks are replaced", app+" > "+app+"@local+sha256:")
	testbed.Must(t, m.Docker("stack", "deploy", "--detach=false", "-c", file, "app"))
	serves("two", 2)
	if id := imageID(t, w, app); id != two {
		t.Errorf("the worker has %s as %s, not the new %s", id, app, two)
	}

	before := ids(t, m, "app_web")
	contains(t, testbed.Must(t, m.Shoal("stack", "deploy", "-c", file, "app")), "nothing to change")
	testbed.Must(t, m.Docker("stack", "deploy", "--detach=false", "-c", file, "app"))
	if after := ids(t, m, "app_web"); fmt.Sprint(before) != fmt.Sprint(after) {
		t.Errorf("the same image replaced tasks:\n%v\n%v", before, after)
	}
	contains(t, testbed.Must(t, m.Shoal("service", "history", "app_web")), "image "+app+" rebuilt")

	testbed.Must(t, m.Shoal("service", "rollback", "app_web"))
	serves("one", 3)

	// An image that is built on the worker is used as well, even if the worker's daemon is killed while other
	// nodes fetch the image.
	build(w, "three")
	testbed.Must(t, m.Docker("service", "update", "--detach", "--image", app, "app_web"))
	if err := w.KillShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := w.StartShoal(t.Context()); err != nil {
		t.Fatal(err)
	}
	serves("three", 3)
	testbed.Must(t, m.Shoal("stack", "rm", "app"))
}

// imageID returns the ID that an image has on a host's Docker Engine.
func imageID(t *testing.T, h *testbed.Host, image string) string {
	t.Helper()
	return strings.TrimSpace(testbed.Must(t, h.Docker("image", "inspect", "--format", "{{.Id}}", image)))
}
