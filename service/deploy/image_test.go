package deploy

import (
	"crypto/sha256"
	"errors"
	"testing"

	"github.com/shoal-cluster/shoal/service/compose"
)

func TestFailedLookupWarnsAboutTheImageThatItKeeps(t *testing.T) {
	const written = "web:1"
	for running, warnings := range map[string]int{written: 0, "web:1@sha256:a": 1, "hotfix:1": 1} {
		service, had := &compose.Service{Spec: specWith(written)}, specWith(running)
		service.Spec.Labels = map[string]string{compose.LabelImage: written}
		had.Labels = service.Spec.Labels
		p := &planner{deployment: &deployment{stack: &compose.Stack{}}, result: &Plan{}}
		p.ResolveImage = ResolveAlways
		p.resolved = map[imageLookup]resolvedImage{
			{image: written, auth: sha256.Sum256(nil)}: {image: written, failure: errors.New("connection refused")},
		}
		p.image(t.Context(), service, had, "")
		if got := service.Spec.TaskTemplate.ContainerSpec.Image; got != running || len(p.result.warnings) != warnings {
			t.Errorf("running %s: got image %s and warnings %q", running, got, p.result.warnings)
		}
	}
}
