package buildapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/admission"
)

// setTag chooses the tag of a build, or checks the one that the client sent: for a further platform, or because the
// client is of an earlier release. A name that a service or a release refers to is taken, even if no node has it.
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

// keepTag returns the nodes that can build without giving one name to two images of a platform. If a node already has
// the name, only that node knows whether the request repeats a build whose result the client did not get.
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
