package executor

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// Cluster is the cluster as one deployment may use it. Each call needs the rights that the submitter has at that moment, and
// fails once a later deployment has taken over the stack.
type Cluster interface {
	planner.Cluster
	observe.Details
	observe.Nodes
	Writer
	History

	Task(ctx context.Context, id string) (swarm.Task, error)
	StackPreviews(context.Context) ([]api.StackPreview, error)
	PullForService(ctx context.Context, id string, request endpoint.PullRequest) (endpoint.PullResult, error)
	// AwaitChange returns when the stack's services, their tasks or the nodes have changed since the last call, or after a
	// limit. It fails only if ctx ends.
	AwaitChange(ctx context.Context, limit time.Duration) error
}

// Writer changes the objects of a stack. A rollout is the ID of the rollout that a change has started, or "".
type Writer interface {
	// RequireIndex fails if the stack no longer has an index. So do all writes until one of them has succeeded, because that
	// write changes the index. nil ends the condition.
	RequireIndex(ctx context.Context, index *uint64) error

	CreateService(ctx context.Context, spec swarm.ServiceSpec, auth secret.Value) (id string, warnings []string, err error)
	// UpdateService keeps the stored registry credentials if auth is empty.
	UpdateService(ctx context.Context, service swarm.Service, auth secret.Value) (rollout string, warnings []string, err error)
	RemoveService(ctx context.Context, id string) error
	CreateNetwork(context.Context, network.CreateRequest) (id string, err error)
	EnableIPv6(ctx context.Context, networkID string) error
	CreateSecret(context.Context, swarm.SecretSpec) (id string, err error)
	CreateConfig(context.Context, swarm.ConfigSpec) (id string, err error)
	// ReplaceFile gives a secret or config a new version. It leaves the services of the file's stack to the deployment.
	ReplaceFile(ctx context.Context, kind api.Kind, id string, spec swarm.ConfigSpec) (endpoint.Replacement, error)
	// RestoreObject returns an object to its state in a release.
	RestoreObject(ctx context.Context, stack string, step api.RollbackStep) (_ swarm.ServiceCreateResponse, rollout string, err error)
	RestoreFromPoint(ctx context.Context, stack string, request api.PointRestore) error
}

// History has the releases, deployments and restore points of stacks.
type History interface {
	Releases(ctx context.Context, stack string) ([]api.Release, error)
	// RecordSources stores what a deployment has read. selected names the services of a part of a project.
	RecordSources(ctx context.Context, stack string, sources *api.ComposeSources, selected []string) error
	SetOrigin(ctx context.Context, stack string, origin api.Origin) error
	Deployments(ctx context.Context, stack string) ([]api.DeploymentStatus, error)
	RestorePoints(ctx context.Context, stack string) ([]api.PointStatus, error)
	MakeRestorePoint(ctx context.Context, stack string, request api.PointRequest) (api.PointResult, error)
}
