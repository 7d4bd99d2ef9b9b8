package admission_test

import (
	"context"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

// slowNode is the only node of a cluster. Its first answer arrives too late.
type slowNode struct {
	imageID string
	asked   int
}

func (n *slowNode) NodeImages(context.Context, string, []string) []api.NodeImage {
	n.asked++
	if n.asked == 1 {
		return nil
	}
	return []api.NodeImage{{NodeID: "node1", ID: n.imageID, Platform: "linux/amd64"}}
}

func (*slowNode) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

func TestSlowNodeIsAskedAgainForABuild(t *testing.T) {
	built := api.BuildRepository("shop", "shop_web") + ":1"
	for name, test := range map[string]struct {
		image, imageID string
		asked          int
		pinned         []string
	}{
		"the node has the build":        {image: built, imageID: "sha256:1", asked: 2, pinned: []string{"sha256:1"}},
		"no node has the build":         {image: built, asked: 2},
		"a registry may have the image": {image: "app:1", imageID: "sha256:1", asked: 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			node, _ := w.View().Nodes.Get("node1")
			node = api.Clone(node)
			node.Status.State = swarm.NodeStateReady
			w.Put(node)
			slow := &slowNode{imageID: test.imageID}
			w.Images = slow

			s := w.Create(controltest.Spec("web", controltest.Image(test.image)))
			r, _ := w.View().Revisions.Get(s.Revision)
			if slow.asked != test.asked || !slices.Equal(r.Images.IDs, test.pinned) {
				t.Errorf("asked %d times and pinned %q, want %d times and %q", slow.asked, r.Images.IDs, test.asked, test.pinned)
			}
		})
	}
}
