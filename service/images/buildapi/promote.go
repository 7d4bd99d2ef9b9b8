package buildapi

import (
	"cmp"
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy/admission"
)

// Promote gives a released image of another stack a name and receipts as if it had been built for a service. Access control,
// policies, spare copies and the cleanup then treat it as that stack's own image, so it does not depend on the other stack.
func Promote(ctx context.Context, c *control.Control, p endpoint.Promotion) (promoted endpoint.ReleasedBuild, err error) {
	if err := cmp.Or(validate(c, p.BuildSubject), Allowed(p.BuildSubject)(c)); err != nil {
		return promoted, err
	}
	released, err := ReleasedBuilds(c, p.From)
	if err != nil {
		return promoted, err
	}
	v := c.View()
	provenInputs := ""
	for service, build := range released.Images {
		if build.Image != p.Image || provenInputs != "" {
			continue
		}
		promoted = build
		if signerOf(v, api.BuildSubject{Stack: p.From, Service: service}).proves(build.Record, build.IDs, nil) {
			provenInputs = build.Record.Hash()
		}
	}
	if promoted.Image == "" {
		return promoted, errdefs.ErrConflict.WithMessage(fmt.Sprintf("release %d of stack %s does not have image %s: try again",
			released.Release, p.From, p.Image))
	}
	promoted.Record.Tag = api.NewBuildTag()
	promoted.Image = api.BuildRepository(p.Stack, p.Service) + ":" + promoted.Record.Tag
	if err := admission.AdmitBuild(v, p.Stack, promoted.Image); err != nil {
		return promoted, err
	}
	for i, r := range promoted.Record.Receipts {
		promoted.Record.Receipts[i] = signerOf(v, p.BuildSubject).receipt(provenInputs, r.Platform, r.ID)
	}
	found := c.Images.NodeImages(ctx, p.Image, promoted.IDs)
	for _, id := range promoted.IDs {
		name := func(nodeID string) error { return c.Builders.NameImage(ctx, nodeID, id, promoted.Image) }
		if err := admission.OnAnyHolder(v, found, id, name); err != nil {
			return promoted, fmt.Errorf("image %s: %w", p.Image, err)
		}
	}
	return promoted, nil
}
