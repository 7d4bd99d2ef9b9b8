package volumeapi_test

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestPreview(t *testing.T) {
	w := newWorld(t)
	found := api.VolumeFacts{Exists: true, HasData: true}
	w.answers["node2"].Volumes["once"], w.answers["node2"].Volumes["twice"], w.answers["node3"].Volumes["twice"] = found, found, found
	w.answers["node3"].Volumes["share"] = api.VolumeFacts{Exists: true, Driver: "nfs"}
	before := w.View().Index
	for want, mount := range map[string]option{
		"new: is new, and the node of its first task becomes its home node":                            mounts("new"),
		"once: is on node n2, and tasks run there; its data will be on 2 nodes, replicated every 5m0s": mounts("once", "shoal.copies=2"),
		"once: each node has its own": mounts("once", "shoal.home=false"),
		"share: needs no home node, because its driver manages where the data is stored":                                                          mounts("share"),
		"d{{.Task.Slot}}: each slot has its own volume, and its task stays on the node of that volume":                                            mounts("d{{.Task.Slot}}"),
		`twice: tasks wait: it has data on n2 and n3: choose with "shoal volume update --home NODE twice", or give it the label shoal.home=false`: mounts("twice"),
	} {
		got, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{Spec: controltest.Spec("db", mount)}})
		if err != nil || !slices.Equal(got[0].Volumes, []string{"volume " + want}) {
			t.Errorf("%+v, %v; want %q", got, err, want)
		}
	}
	if w.View().Index != before {
		t.Error("a preview has written something")
	}
}
