package e2e

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// automaticImageUpdates checks automatic image updates. Pushing a newer image version updates the service, and
// redeploying the service's stack file does not revert that update.
func automaticImageUpdates(t *testing.T, m *testbed.Host, registry string) {
	for tag, image := range map[string]string{"1.0.0": testbed.WebV1, "1.1.0": testbed.WebV2, "2.0.0": testbed.WebV1} {
		if err := m.Push(t.Context(), image, registry+"/blog:"+tag); err != nil {
			t.Fatal(err)
		}
	}
	s := stack{dir: t.TempDir(), m: m}
	s.write(t, "stack.yml", `{services: {web: {image: "`+registry+`/blog:1.0.0", deploy: {labels: {shoal.follow: "v1.*"}, update_config: {monitor: 300ms}}}}}`)
	testbed.Must(t, m.Shoal("stack", "deploy", "--detach", "-c", s.dir+"/stack.yml", "blog"))
	shown(t, func() testbed.Result {
		return m.Shoal("service", "ps", "--format", "{{.Image}} {{.CurrentState}}", "blog_web")
	}, "/blog:1.1.0 Running")
	// The end of the update changes the service's version, and the docker CLI does not retry after such a conflict.
	shown(t, func() testbed.Result {
		return m.Shoal("service", "inspect", "--format", "{{.UpdateStatus.State}}", "blog_web")
	}, "completed")

	before := mustLive(t, m, "blog_web")
	contains(t, testbed.Must(t, m.Shoal("stack", "plan", "-c", s.dir+"/stack.yml", "blog")), "= service blog_web", "keeping image ", "/blog:1.1.0: automatic image updates")
	testbed.Must(t, m.Docker("stack", "deploy", "-c", s.dir+"/stack.yml", "blog"))
	if image := service(t, m, "blog_web").Spec.TaskTemplate.ContainerSpec.Image; !strings.Contains(image, "/blog:1.1.0@sha256:") {
		t.Errorf("after docker stack deploy: %s", image)
	}
	untouched(t, m, "blog_web", before)
}
