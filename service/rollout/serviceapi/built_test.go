package serviceapi_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// taggedNode mocks a node that has every image. The image ID is the first character of the requested tag.
type taggedNode struct{}

func (taggedNode) NodeImages(_ context.Context, name string, _ []string) []api.NodeImage {
	_, tag, _ := strings.Cut(name, ":")
	return []api.NodeImage{{NodeID: "node1", ID: tag[:1], Platform: "linux/amd64"}}
}

func (taggedNode) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

func built(tag, inputs string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) {
		withLabels(api.BuildInputsLabel, inputs)(s)
		s.TaskTemplate.ContainerSpec.Image = api.BuildRepository("shop", "shop_web") + ":" + tag
	}
}

// Undoing a source change rebuilds an earlier image under a new tag. Only the node that built the image knows
// that tag, so the other nodes must be given the image ID.
func TestEarlierImageUnderNewName(t *testing.T) {
	w := upgradedWorld(t)
	w.Images = taggedNode{}
	id := w.Create(controltest.Spec("web", built("a1", "a"))).ID
	w.Change(id, built("b1", "b"))
	s := w.Change(id, built("a2", "a"))
	if r, _ := w.View().Revisions.Get(s.Revision); !slices.Equal(r.Images.IDs, []string{"a"}) {
		t.Errorf("other nodes are told of the images %q", r.Images.IDs)
	}
}

// The same source files are built again if the only node that has their image fails. The pre-update command
// must still run only once for these files.
func TestBeforeRunsOnceForTheSameFiles(t *testing.T) {
	w := upgradedWorld(t)
	w.Images = taggedNode{}
	id := w.Create(controltest.Spec("web", migrates, built("a", "first"))).ID
	succeed(w, id)
	waiting := w.Change(id, built("b", "second")).Hold.Task
	begun := w.Change(id, built("c", "second")).Hold.Task
	if begun == waiting {
		t.Error("the command still waits for the image that is lost")
	}
	task, _ := w.View().Tasks.Get(begun)
	task = api.Clone(task)
	task.Status.State = swarm.TaskStateRunning
	w.Put(task)
	if w.Change(id, built("d", "second")).Hold.Task != begun {
		t.Error("a command that runs is started again")
	}
	succeed(w, id)
	if w.Change(id, built("e", "second e linux/amd64,e,signature")).Hold != nil {
		t.Error("a command that has succeeded is started again")
	}
	if w.Change(id, built("f", "second+f")).Hold == nil {
		t.Error("no command runs after a build without the cache")
	}
}

func TestRestoreRunsOnlyWhatHasNotSucceeded(t *testing.T) {
	w := upgradedWorld(t)
	for name, unprepared := range map[string]bool{"a": true, "b": false} {
		id, err := serviceapi.Restore(t.Context(), w.Control, nil, serviceapi.Restored{Spec: controltest.Spec(name, migrates), Unprepared: unprepared})
		if err != nil || (w.Service(id).Hold != nil) != unprepared {
			t.Errorf("unprepared %v: %v", unprepared, err)
		}
	}
}
