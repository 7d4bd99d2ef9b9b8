package gitapi_test

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/control"
	"shoal/service/control/controltest"
	"shoal/service/gitapi"
)

// TestComposeNeedsNewManagers checks that no manager can become the leader that would use Swarm's semantics instead.
func TestComposeNeedsNewManagers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		spec := shop
		spec.Compose = true
		if g, err := gitapi.Follow(t.Context(), w.Control, spec); err != nil || !g.Compose {
			t.Fatalf("got %+v, %v", g, err)
		}
		released := slices.DeleteFunc(api.Features(), func(f api.Feature) bool { return f == api.FeatureProjects })
		controltest.WantError(t, control.LabelsKnownTo(w.View(), released, "it does not know"), errdefs.IsFailedPrecondition, "--compose")

		w.Put(&api.Node{Meta: api.Meta{ID: "old"}, Role: swarm.NodeRoleManager, Features: released})
		_, err := gitapi.Follow(t.Context(), w.Control, spec)
		controltest.WantError(t, err, errdefs.IsFailedPrecondition, "--compose")
		w.follow(w.Control)
	})
}
