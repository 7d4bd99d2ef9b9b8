package volumeapi_test

import (
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func TestResume(t *testing.T) {
	w := controltest.New(t)
	w.Put(&api.Volume{Meta: api.Meta{ID: "moved"}, Name: "moved", Home: "node2"})
	w.Put(&api.Volume{Meta: api.Meta{ID: "data"}, Name: "data", Home: "node1"})
	hasResumed := func() bool {
		n, _ := w.View().Nodes.Get("node1")
		return !n.ReadySince.IsZero()
	}
	if _, err := volumeapi.AnswerResume(t.Context(), w.Control, "node1", "moved"); !errdefs.IsPermissionDenied(err) || hasResumed() {
		t.Errorf("after a failover, got the error %v", err)
	}
	if _, err := volumeapi.AnswerResume(t.Context(), w.Control, "node1", "data"); err != nil || !hasResumed() {
		t.Errorf("the home node has not resumed: %v", err)
	}
}
