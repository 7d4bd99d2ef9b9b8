package admission_test

import (
	"slices"
	"strings"
	"testing"

	"shoal/cluster/endpoint"
	"shoal/service/admission"
	"shoal/service/control/controltest"
	"shoal/service/feature"
	"shoal/service/specs"
)

// TestImageVolumesOnOlderNodes checks that the answer of an older node does not count as "the image has no VOLUME paths".
func TestImageVolumesOnOlderNodes(t *testing.T) {
	w := controltest.New(t)
	w.Images = answers{{NodeID: "node1", ID: "sha256:a"}}
	for _, upgraded := range []bool{false, true} {
		w.Upgraded("node1", upgraded)
		query := feature.Query[endpoint.ImageVolumesParams]{Params: endpoint.ImageVolumesParams{Image: "db:1"}}
		if got, err := admission.HandleImageVolumes(t.Context(), w.Control, query); err != nil || got.Known != upgraded {
			t.Errorf("upgraded: %t: %+v, %v", upgraded, got, err)
		}
	}
}

// TestImageVolumesOfALocalImage asks about an image that is in no registry. Clients name it with a placeholder digest.
func TestImageVolumesOfALocalImage(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	w.Images = answers{{NodeID: "node1", ID: "sha256:a", Volumes: []string{"/data"}}}
	params := endpoint.ImageVolumesParams{Image: "db:1@" + specs.RebuiltPrefix + "sha256:" + strings.Repeat("a", 64), Registry: true}
	got, err := admission.HandleImageVolumes(t.Context(), w.Control, feature.Query[endpoint.ImageVolumesParams]{Params: params})
	if err != nil || !got.Known || !slices.Equal(got.Paths, []string{"/data"}) {
		t.Errorf("got %+v, %v", got, err)
	}
}
