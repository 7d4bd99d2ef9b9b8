package buildapi_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

func TestLeaderChoosesTheTag(t *testing.T) {
	w, e := clusterWithEngines(t)
	r := request("shop")
	r.NewTag = true
	image, result := build(t, w.Control, r)
	if result.Tag == r.Tag || image != "shoal.internal/shop/web:"+result.Tag || e.images[0].name != image {
		t.Fatalf("the image is %s, the result %+v, and the node has %v", image, result, e.images)
	}
	r.Tag, r.NewTag, r.Platform = result.Tag, false, "linux/arm64"
	if other, _ := build(t, w.Control, r); other != image {
		t.Errorf("the second platform has the name %s, not %s", other, image)
	}
}

// No node has these images, so the manager itself must reject a build whose tag is in use.
func TestTagInUseIsRefused(t *testing.T) {
	w, _ := clusterWithEngines(t)
	r := request("shop")
	refused := func() {
		t.Helper()
		_, _, err := buildapi.Start(t.Context(), w.LimitedTo("shop"), r)
		controltest.WantError(t, err, errdefs.IsConflict, r.Image()+" is used by a service or a release")
	}
	id := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image(r.Image()))).ID
	refused()
	w.Change(id, controltest.Image("nginx"))
	refused()

	r.Tag = api.NewBuildTag()
	state := &releases.State{Services: []releases.Service{{Spec: controltest.Spec("shop_web", controltest.Image(r.Image()))}}}
	release, chunks, err := releases.New("shop", api.Release{Number: 1}, state)
	if err != nil {
		t.Fatal(err)
	}
	for _, chunk := range chunks {
		w.Put(chunk)
	}
	w.Put(release)
	refused()
}

func TestTagOnAnotherNode(t *testing.T) {
	w, e := clusterWithEngines(t)
	r := request("shop")
	e.images = []engineImage{{node: "manager", name: r.Image(), id: "first"}}
	e.uses["a"] = time.Unix(1, 0)
	if node, _, err := buildapi.Start(t.Context(), w.Control, r); node != "manager" {
		t.Errorf("node %q got the request, not the node with the tag: %v", node, err)
	}
	_, _, err := buildapi.Start(t.Context(), w.Control, request("shop", "node.role==worker"))
	controltest.WantError(t, err, errdefs.IsConflict, "already exists on node manager")
}

// A node that runs an earlier release moves an image tag if a leader that runs an earlier release requests
// it. The service must keep the image that it was built with.
func TestServiceKeepsItsBuildIfTheTagMoves(t *testing.T) {
	w, e := clusterWithEngines(t)
	image, result := build(t, w.Control, request("shop"))
	id := w.Create(controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image(image))).ID
	w.Images = movedTag{e}
	s := w.Change(id, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	if r, _ := w.View().Revisions.Get(s.Revision); !slices.Equal(r.Images.IDs, []string{result.ID}) {
		t.Errorf("the service runs %v", r.Images.IDs)
	}
}

// movedTag simulates a node on which every tag points to a different image. The node still has the requested
// image IDs.
type movedTag struct{ *engines }

func (movedTag) NodeImages(_ context.Context, _ string, ids []string) []api.NodeImage {
	return []api.NodeImage{{NodeID: "a", ID: "other", Held: ids, Platform: "linux/amd64"}}
}
