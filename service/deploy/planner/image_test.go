package planner

import (
	"testing"

	"github.com/shoal-cluster/shoal/service/compose"
)

func TestFailedLookupWarnsAboutTheImageThatItKeeps(t *testing.T) {
	const written = "web:1"
	for running, warnings := range map[string]int{written: 0, "web:1@sha256:a": 1, "hotfix:1": 1} {
		service, had := &compose.Service{Spec: specWith(written)}, specWith(running)
		service.Spec.Labels = map[string]string{compose.LabelImage: written}
		had.Labels = service.Spec.Labels
		p := &planner{stack: &compose.Stack{}, result: &Plan{}}
		p.ResolveImage = ResolveAlways
		p.Lookups = map[string]Lookup{written: {Image: written, Failure: "connection refused"}}
		p.image(service, had, "")
		if got := service.Spec.TaskTemplate.ContainerSpec.Image; got != running || len(p.result.Warnings) != warnings {
			t.Errorf("running %s: got image %s and warnings %q", running, got, p.result.Warnings)
		}
	}
}

func TestBuildReplacesAnImageThatWasSetByHand(t *testing.T) {
	const built = "shoal.internal/shop/web:first"
	service, had := &compose.Service{Spec: specWith(built)}, new(specWith(built))
	had.TaskTemplate.ContainerSpec.Image = "nginx:1"
	p := fakeCluster{}.planner(t)
	p.image(service, *had, "")
	if got := service.Spec.TaskTemplate.ContainerSpec.Image; got != built {
		t.Errorf("the deployment has built %s, but the service keeps %s", built, got)
	}
}
