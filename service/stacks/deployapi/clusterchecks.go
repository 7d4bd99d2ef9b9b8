package deployapi

import (
	"context"
	"io"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/pointapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// This file has the methods of cluster that make dry runs, or ask nodes and registries.

// DryRunServices implements planner.Checks.
func (k *cluster) DryRunServices(ctx context.Context, requests []api.PreviewRequest) ([]api.Preview, error) {
	return read(ctx, k, endpoint.DryRunServices.Rights, func(ctx context.Context, c *control.Control) ([]api.Preview, error) {
		requests, err := deepCopy(requests)
		if err != nil {
			return nil, err
		}
		return serviceapi.Preview(ctx, c, requests)
	})
}

// DryRunObjects implements planner.Checks.
func (k *cluster) DryRunObjects(ctx context.Context, objects api.NewObjects) ([]api.Refusal, error) {
	return call(ctx, k, endpoint.DryRunObjects.Rights, func(ctx context.Context, c *control.Control) ([]api.Refusal, error) {
		objects, err := deepCopy(objects)
		if err != nil {
			return nil, err
		}
		return serviceapi.Refusals(ctx, c, objects)
	})
}

// DryRunSources implements planner.Checks.
func (k *cluster) DryRunSources(ctx context.Context, stack string, sources api.ComposeSources) ([]endpoint.EnvFileChange, error) {
	return call(ctx, k, mayUpdateServices, func(ctx context.Context, c *control.Control) ([]endpoint.EnvFileChange, error) {
		return variableapi.DryRunSources(ctx, c, stack, sources)
	})
}

// DryRunSecret implements planner.Checks.
func (k *cluster) DryRunSecret(ctx context.Context, id string, spec swarm.ConfigSpec) (endpoint.Replacement, error) {
	return call(ctx, k, endpoint.ReplaceSecret.Rights, func(_ context.Context, c *control.Control) (endpoint.Replacement, error) {
		return secrets.WouldReplace(c, api.KindSecret, id, spec)
	})
}

// ImageVolumes implements planner.Checks.
func (k *cluster) ImageVolumes(ctx context.Context, params endpoint.ImageVolumesParams) (endpoint.ImageVolumePaths, error) {
	return call(ctx, k, endpoint.ImageVolumes.Rights, func(ctx context.Context, c *control.Control) (endpoint.ImageVolumePaths, error) {
		return admission.ImageVolumes(ctx, c, feature.Query[endpoint.ImageVolumesParams]{Params: params})
	})
}

// CompareImages implements planner.Checks.
func (k *cluster) CompareImages(ctx context.Context, params endpoint.CompareImagesParams) (endpoint.ImageComparison, error) {
	return call(ctx, k, endpoint.CompareImages.Rights, func(ctx context.Context, c *control.Control) (endpoint.ImageComparison, error) {
		return admission.CompareImages(ctx, c, feature.Query[endpoint.CompareImagesParams]{Params: params})
	})
}

// RebuiltImage implements planner.Checks.
func (k *cluster) RebuiltImage(ctx context.Context, params endpoint.RebuiltImageParams) (endpoint.RebuiltImageInfo, error) {
	return call(ctx, k, endpoint.RebuiltImage.Rights, func(ctx context.Context, c *control.Control) (endpoint.RebuiltImageInfo, error) {
		return admission.FindRebuiltImage(ctx, c, feature.Query[endpoint.RebuiltImageParams]{Params: params})
	})
}

// Volume implements observe.Details.
func (k *cluster) Volume(ctx context.Context, name string, params endpoint.VolumeParams) (api.VolumeStatus, error) {
	return call(ctx, k, endpoint.Volume.Rights, func(ctx context.Context, c *control.Control) (api.VolumeStatus, error) {
		return volumeapi.Get(ctx, c, name, params.Size)
	})
}

// Explain implements observe.Details.
func (k *cluster) Explain(ctx context.Context, ref string, _ endpoint.ExplainParams) (api.Explanation, error) {
	return read(ctx, k, endpoint.Explain.Rights, func(ctx context.Context, c *control.Control) (api.Explanation, error) {
		return serviceapi.ExplainWithProbes(ctx, c, ref)
	})
}

// TaskLogs implements observe.Nodes.
func (k *cluster) TaskLogs(ctx context.Context, id string, options container.LogsOptions) (io.ReadCloser, error) {
	return call(ctx, k, mayRead(access.Services), func(ctx context.Context, c *control.Control) (io.ReadCloser, error) {
		return k.host.TaskLogs(ctx, c, id, options.Tail)
	})
}

// RestorePoints implements executor.History.
func (k *cluster) RestorePoints(ctx context.Context, stack string) ([]api.PointStatus, error) {
	return call(ctx, k, endpoint.RestorePoints.Rights, func(ctx context.Context, c *control.Control) ([]api.PointStatus, error) {
		return pointapi.List(ctx, c, stack)
	})
}
