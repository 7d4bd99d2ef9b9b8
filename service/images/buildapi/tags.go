package buildapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy/admission"
)

// setTag generates the image tag for a build, or validates the tag that the client sent. A client sends a tag
// when it builds for an additional platform. An image name that a service or a stack release refers to counts
// as taken, even if no node has that image.
func setTag(c *control.Control, r *api.BuildRequest) error {
	if r.NewTag {
		r.Tag = api.NewBuildTag()
		return nil
	}
	if len(r.Tag) != 12 || strings.Trim(r.Tag, "0123456789abcdef") != "" {
		return control.Invalid("tag %q: must be twelve hexadecimal digits", r.Tag)
	}
	if len(admission.NeededImages(c, []api.LocalImage{{Tags: []string{r.Image()}}})) > 0 {
		return errTagTaken(r, "is used by a service or a release")
	}
	return nil
}

// keepTag returns the nodes that can run the build without giving the same name to two images of one
// platform. If a node already has an image with that name, only that node can tell whether the request
// repeats a build whose result the client never received.
func keepTag(ctx context.Context, c *control.Control, v *store.View, r *api.BuildRequest, nodes []*api.Node) ([]*api.Node, error) {
	if r.NewTag || c.Images == nil {
		return nodes, nil
	}
	var holders []string
	for _, image := range c.Images.NodeImages(ctx, r.Image(), nil) {
		if n, ok := v.Nodes.Get(image.NodeID); ok && image.ID != "" && runs(n, r.Platform) {
			holders = append(holders, n.ID)
		}
	}
	if len(holders) == 0 {
		return nodes, nil
	}
	nodes = slices.DeleteFunc(nodes, func(n *api.Node) bool { return !slices.Contains(holders, n.ID) })
	if len(nodes) == 0 {
		return nil, errTagTaken(r, "already exists on node "+control.NodeName(v, holders[0]))
	}
	return nodes, nil
}

func errTagTaken(r *api.BuildRequest, why string) error {
	return errdefs.ErrConflict.WithMessage(fmt.Sprintf("image %s %s, and a build cannot replace it: deploy again to get a new tag", r.Image(), why))
}
