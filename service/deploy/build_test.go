package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// A stack that is deployed from the web console or from an OCI artifact has no local files to build from, but
// its services can still name an image to use.
func TestBuildWithoutFiles(t *testing.T) {
	for service, want := range map[string]string{
		"{build: ., image: x, pull_policy: build}": "warning: <stdin>:1: services.web.build is ignored",
		"{build: .}": "error: <stdin>:1: service st_web cannot be built",
	} {
		for _, source := range []string{"", "oci://a.example/st"} {
			project, err := compose.Load(t.Context(), compose.Input{
				Name: "st", Files: []string{"-"}, Stdin: strings.NewReader("services: {web: " + service + "}"), Dir: t.TempDir(),
			})
			if err != nil {
				t.Fatal(err)
			}
			stack, err := project.Stack("st")
			if err != nil {
				t.Fatal(err)
			}
			var warnings strings.Builder
			stack.Source = source
			d := &imageBuilder{deployment: &deployment{Deployer: Deployer{OnEvent: func(e events.Event) { fmt.Fprintln(&warnings, e) }}, stack: stack}}
			builds, err := d.wantedBuilds()
			got := "warning: " + warnings.String()
			if err != nil {
				got = fmt.Sprint("error: ", err)
			}
			if len(builds) > 0 || !strings.HasPrefix(got, want) {
				t.Errorf("%s from %q: %d builds, %s", service, source, len(builds), got)
			}
		}
	}
}

func TestNoBuildSaysWhyThereIsNoImage(t *testing.T) {
	const built = "shoal.internal/st/web:1"
	running := func(image string) []swarm.Service {
		var s swarm.Service
		s.Spec.Name, s.Spec.Labels = "st_web", map[string]string{compose.LabelImage: built}
		s.Spec.TaskTemplate = swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}, Placement: &swarm.Placement{}}
		return []swarm.Service{s}
	}
	for want, services := range map[string][]swarm.Service{
		"<nil>": running(built),
		"service st_web has no image and has never been built":                  nil,
		"service st_web has no build to keep, because it now runs image web:2:": running("web:2@sha256:abc"),
	} {
		project, err := compose.Load(t.Context(), compose.Input{
			Name: "st", Files: []string{"-"}, Stdin: strings.NewReader("services: {web: {build: .}}"), Dir: t.TempDir(),
		})
		if err != nil {
			t.Fatal(err)
		}
		stack, err := project.Stack("st")
		if err != nil {
			t.Fatal(err)
		}
		d := &imageBuilder{deployment: &deployment{stack: stack}}
		if got := fmt.Sprint(d.keepEarlierBuilds([]*imageBuild{d.newBuild(&stack.Services[0])}, services)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAlwaysBuildsUnchangedFiles(t *testing.T) {
	for _, always := range []bool{false, true} {
		p := cannedLeader{}.submission(t, "services: {web: {build: .}}")
		p.Options.Build.Always = always
		b := p.builder().newBuild(&p.stack.Services[0])
		b.had, b.inputs, b.plan = b.spec, "same", api.BuildPlan{Inputs: "same", Held: true}
		if b.current() == always {
			t.Errorf("with Always=%t, the image is kept: %t", always, b.current())
		}
	}
}
