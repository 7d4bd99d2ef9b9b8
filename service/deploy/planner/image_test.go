package planner

import (
	"testing"

	"github.com/shoal-cluster/shoal/service/compose"
)

func TestFailedLookupKeepsTheImage(t *testing.T) {
	const written = "web:1"
	for running, want := range map[string]struct{ warnings, refusals int }{
		written:          {},
		"web:1@sha256:a": {refusals: 1},
		"hotfix:1":       {warnings: 1},
	} {
		service, had := &compose.Service{Spec: specWith(written)}, specWith(running)
		service.Spec.Labels = map[string]string{compose.LabelImage: written}
		had.Labels = service.Spec.Labels
		p := fakeCluster{}.plannerOf(t, &compose.Stack{Name: "shop"})
		p.Lookups = map[string]Lookup{written: {Image: written, Failure: "connection refused"}}
		p.image(service, had, "")
		got := service.Spec.TaskTemplate.ContainerSpec.Image
		if got != running || len(p.result.Warnings) != want.warnings || len(p.result.Refusals) != want.refusals {
			t.Errorf("running %s: got image %s, warnings %q and refusals %v", running, got, p.result.Warnings, p.result.Refusals)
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
