package planner

import (
	"context"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// Cluster is all that the planner reads besides its input. No method changes anything, and each has the rights of the
// deployment's submitter.
type Cluster interface {
	State
	Checks
}

// State reads the stored state of the cluster.
type State interface {
	observe.Services
	// Networks, Secrets and Configs return the objects of all stacks.
	Networks(context.Context) ([]network.Summary, error)
	Secrets(context.Context) ([]swarm.Secret, error)
	Configs(context.Context) ([]swarm.Config, error)
	// Network returns a network of the cluster. With withServices, it also has the addresses of services and tasks.
	Network(ctx context.Context, ref string, withServices bool) (network.Inspect, error)
	Volumes(context.Context, endpoint.VolumeParams) ([]api.VolumeStatus, error)
	HTTPRoutes(context.Context) ([]api.HTTPRoute, error)
	CallerRights(context.Context) (api.Rights, error)

	StackIndex(ctx context.Context, stack string) (endpoint.Index, error)
	DownServices(ctx context.Context, stack string) ([]swarm.ServiceSpec, error)
	ManualChanges(ctx context.Context, stack string) ([]api.ManualChange, error)
	DeployedValues(ctx context.Context, stack string) (endpoint.PrivateValues, error)
	// RollbackTarget says how a stack differs from one of its releases.
	RollbackTarget(ctx context.Context, stack string, release uint64) (api.Rollback, error)
}

// Checks has the cluster's dry runs, and what the cluster knows about images.
type Checks interface {
	DryRunServices(context.Context, []api.PreviewRequest) ([]api.Preview, error)
	DryRunObjects(context.Context, api.NewObjects) ([]api.Refusal, error)
	DryRunSources(ctx context.Context, stack string, sources api.ComposeSources) ([]endpoint.EnvFileChange, error)
	// DryRunSecret returns a replacement without an ID if the spec would give a secret a new version.
	DryRunSecret(ctx context.Context, id string, spec swarm.ConfigSpec) (endpoint.Replacement, error)

	ImageVolumes(context.Context, endpoint.ImageVolumesParams) (endpoint.ImageVolumePaths, error)
	ImageComparer
	RebuiltImages
}

// ImageComparer compares two digests of an image for the platforms of the nodes.
type ImageComparer interface {
	CompareImages(context.Context, endpoint.CompareImagesParams) (endpoint.ImageComparison, error)
}

// RebuiltImages finds images that were built on the nodes.
type RebuiltImages interface {
	RebuiltImage(context.Context, endpoint.RebuiltImageParams) (endpoint.RebuiltImageInfo, error)
}
