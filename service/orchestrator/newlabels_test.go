package orchestrator

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestNewLabelPlacement checks that a service with a label that the previous shoal release does not support
// only runs on nodes that support the label.
func TestNewLabelPlacement(t *testing.T) {
	known := api.KnownSettings
	t.Cleanup(func() { api.KnownSettings = known })
	api.KnownSettings = slices.Clone(known)
	i := slices.IndexFunc(known, func(s api.Setting) bool { return s.Label == api.NoHomeLabel })
	api.KnownSettings[i].Since = api.CurrentVersion
	inWorld(t, 2, func(w *world) {
		w.setNode("n1", func(n *api.Node) { n.Features = api.FeaturesOf(api.OldestVersion) })
		w.setNode("n2", func(n *api.Node) { n.Features = api.Features() })
		w.create(2, "v1", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.NoHomeLabel: "/cache"} })
		w.wait(2 * time.Second)
		for _, task := range w.tasks(nil) {
			if task.NodeID != "n2" {
				t.Errorf("slot %d is on %q", task.Slot, task.NodeID)
			}
		}
		view := w.store.View()
		rev, _ := view.Revisions.Get(w.service().Revision)
		verdicts, err := Explain(view, rev, 1)
		if err != nil || len(verdicts) != 2 {
			t.Fatalf("%v, %v", verdicts, err)
		}
		for _, v := range verdicts {
			if refused := v.Why == "shoal is too old for label "+api.NoHomeLabel+": upgrade it"; refused != (v.NodeID == "n1") {
				t.Errorf("%s: %q", v.NodeID, v.Why)
			}
		}
	})
}
