package e2e

import (
	"strings"
	"testing"

	"shoal/internal/test/testbed"
)

// TestImageSurvivesItsNode builds an image on the node that runs it, and then makes that node fail. The other
// node has a user's image with the same name. The user's image must keep its name and must not be mistaken
// for a new build.
func TestImageSurvivesItsNode(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 1)
	m, w := bed.Host(0), bed.Host(1)
	s := stack{dir: t.TempDir(), m: m}
	testbed.Must(t, m.EngineDocker("tag", testbed.WebV2, app))
	own := imageID(t, m)
	s.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nENV VERSION=built\nCOPY Dockerfile /\n")
	testbed.Must(t, w.Docker("build", "-q", "-t", app, s.dir))

	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", m.Name))
	create(t, m, "--name", "web", "--publish", "8080:80", app)
	built := imageID(t, w)
	shown(t, func() testbed.Result { return m.EngineDocker("image", "ls", "--no-trunc", "shoal.internal/spare-copy") }, built)
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", m.Name))

	testbed.Must(t, m.Shoal("service", "update", "--image", app, "web"))
	if history := testbed.Must(t, m.Shoal("service", "history", "web")); strings.Contains(history, "rebuilt") {
		t.Errorf("the service got another image:\n%s", history)
	}

	do(t, w.Crash)
	shown(t, func() testbed.Result {
		version, _ := ask(bed.Client().HTTP(), url(m, "8080"))
		return testbed.Result{Stdout: version}
	}, "built")
	if now := imageID(t, m); now != own {
		t.Errorf("the user's name %s now refers to %s, not %s", app, now, own)
	}
}
