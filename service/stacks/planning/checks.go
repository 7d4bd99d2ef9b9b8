package planning

import (
	"context"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// checks implements planner.Checks for one request.
type checks struct {
	ctx context.Context
	c   *control.Control
}

func (k checks) DryRun(requests []api.PreviewRequest) ([]api.Preview, error) {
	requests, err := specs.DeepCopy(requests)
	if err != nil {
		return nil, err
	}
	previews, err := serviceapi.Preview(k.ctx, k.c, requests)
	return masked(k.c, previews), err
}

func (k checks) ImageVolumes(image string, asksRegistry bool, auth string) ([]string, bool) {
	return admission.ImageVolumes(k.ctx, k.c, image, asksRegistry, auth)
}

func (k checks) IsSameImage(current, next, auth string) bool {
	_, digest, _ := strings.Cut(next, "@")
	params := endpoint.CompareImagesParams{Image: current, Digest: digest, RegistryAuth: auth}
	answer, err := admission.CompareImages(k.ctx, k.c, feature.Query[endpoint.CompareImagesParams]{Params: params})
	return err == nil && answer.Same
}

func (k checks) RebuiltDigest(image string) string { return admission.RebuiltImage(k.ctx, k.c, image) }
