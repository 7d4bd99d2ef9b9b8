package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestPreferWithoutEffect checks that a shoal.prefer value which does not name a node label is rejected, and
// that the user is told if no node has the named label.
func TestPreferWithoutEffect(t *testing.T) {
	w := controltest.New(t)
	prefers := func(label string) swarm.ServiceSpec {
		return controltest.Spec("web", func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.PreferLabel: label} })
	}
	for _, bad := range []string{"", "zone", "node.labels.", "node.hostname", "node.labels.zone,engine.labels.rack", "spread=node.labels.zone"} {
		_, err := serviceapi.Create(t.Context(), w.Control, prefers(bad), "")
		if err == nil || !strings.Contains(err.Error(), "label shoal.prefer="+bad+": must be a node label, such as node.labels.zone") {
			t.Errorf("%q: %v", bad, err)
		}
	}
	w.Create(prefers("node.labels.zone"))
	const want = "label shoal.prefer=node.labels.zone has no effect: no node has this label; set it with 'shoal node update --label-add zone=VALUE NODE'"
	e, err := serviceapi.Explain(w.Control, "web")
	if err != nil {
		t.Fatal(err)
	}
	for what, got := range map[string][]string{"warnings": serviceapi.Warnings(t.Context(), w.Control, "web"), "explanation": e.Notes} {
		if len(got) != 1 || got[0] != want {
			t.Errorf("%s: %q", what, got)
		}
	}
	n := &api.Node{Meta: api.Meta{ID: "labelled"}}
	n.Spec.Labels = map[string]string{"zone": "east"}
	w.Put(n)
	if got := serviceapi.Warnings(t.Context(), w.Control, "web"); len(got) != 0 {
		t.Errorf("with a node that has the label: %q", got)
	}
}
