package e2e

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// imageSurvivesItsNode builds an image on the node that runs it, and then makes that node fail. The other
// node has a user's image with the same name. The user's image must keep its name and must not be mistaken
// for a new build.
func imageSurvivesItsNode(t *testing.T, bed *testbed.Bed) {
	const image = "127.0.0.1:9/survivor:dev"
	m, w := bed.Host(0), bed.Host(1)
	s := stack{dir: t.TempDir(), m: m}
	testbed.Must(t, m.EngineDocker("tag", testbed.WebV2, image))
	own := imageID(t, m, image)
	s.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nENV VERSION=built\nCOPY Dockerfile /\n")
	testbed.Must(t, w.Docker("build", "-q", "-t", image, s.dir))

	testbed.Must(t, m.Shoal("node", "update", "--availability", "pause", m.Name))
	create(t, m, "--name", "web", "--publish", "8081:80", image)
	built := imageID(t, w, image)
	shown(t, func() testbed.Result { return m.EngineDocker("image", "ls", "--no-trunc", "shoal.internal/spare-copy") }, built)
	testbed.Must(t, m.Shoal("node", "update", "--availability", "active", m.Name))

	testbed.Must(t, m.Shoal("service", "update", "--image", image, "web"))
	if history := testbed.Must(t, m.Shoal("service", "history", "web")); strings.Contains(history, "rebuilt") {
		t.Errorf("the service got another image:\n%s", history)
	}

	do(t, w.Crash)
	shown(t, func() testbed.Result {
		version, _ := ask(bed.Client().HTTP(), url(m, "8081"))
		return testbed.Result{Stdout: version}
	}, "built")
	if now := imageID(t, m, image); now != own {
		t.Errorf("the user's name %s now refers to %s, not %s", image, now, own)
	}
}
