package admission_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// TestImageVolumesOfALocalImage asks about an image that is in no registry. Clients name it with a placeholder digest.
func TestImageVolumesOfALocalImage(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	w.Images = answers{{NodeID: "node1", ID: "sha256:a", Volumes: []string{"/data"}}}
	image := "db:1@" + specs.RebuiltPrefix + "sha256:" + strings.Repeat("a", 64)
	got, isKnown := admission.ImageVolumes(t.Context(), w.Control, image, true, "")
	if !isKnown || !slices.Equal(got, []string{"/data"}) {
		t.Errorf("got %+v, %v", got, isKnown)
	}
}

// storedOnly is a node that knows an image only by its ID.
type storedOnly struct{ answers }

func (n storedOnly) NodeImages(_ context.Context, name string, _ []string) []api.NodeImage {
	if name != n.answers[0].ID {
		return []api.NodeImage{{NodeID: "node1"}}
	}
	return n.answers
}

func TestImageVolumesOfAPrunedBuild(t *testing.T) {
	w := controltest.New(t)
	w.Images = storedOnly{answers{{NodeID: "node1", ID: "sha256:a", Volumes: []string{"/data"}}}}
	spec := controltest.Spec("db")
	spec.TaskTemplate.ContainerSpec.Image = api.BuildRepository("shop", "db") + ":tag"
	w.Put(&api.Revision{Meta: api.Meta{ID: "r1"}, Spec: spec, Images: api.ImageSet{IDs: []string{"sha256:a"}}})
	got, isKnown := admission.ImageVolumes(t.Context(), w.Control, specs.ImageOf(&spec), false, "")
	if !isKnown || !slices.Equal(got, []string{"/data"}) {
		t.Errorf("got %+v, %v", got, isKnown)
	}
}
