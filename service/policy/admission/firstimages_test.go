package admission_test

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/policy/admission"
)

func TestPrunedBuildKeepsItsName(t *testing.T) {
	w := controltest.New(t)
	built := api.BuildRepository("shop", "web") + ":tag"
	for _, name := range []string{built, "app:latest"} {
		spec := controltest.Spec("web", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = name })
		w.Put(&api.Revision{Meta: api.Meta{ID: api.NewID()}, Spec: spec, Images: api.ImageSet{IDs: []string{"sha256:1"}, Built: true}})
	}
	pruned := []api.NodeImage{{NodeID: "node1"}}
	if got := admission.FirstImages(w.View(), built, pruned); !slices.Equal(got.IDs, []string{"sha256:1"}) {
		t.Errorf("the built image has the IDs %v", got.IDs)
	}
	if got := admission.FirstImages(w.View(), "app:latest", pruned); len(got.IDs) > 0 {
		t.Errorf("a tag that can move has the IDs %v", got.IDs)
	}
}
