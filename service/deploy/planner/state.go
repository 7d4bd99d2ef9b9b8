package planner

import (
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// State is a snapshot of what a plan depends on, as the deployment's submitter may see it. The planner does not change it.
type State struct {
	// Services are those of the stack. Observed has the tasks of those that may have exited for good, by the service's ID.
	Services []api.ServiceWithReason
	Observed map[string]health.Observation
	// Networks are those of all stacks. A network on which the stack wants a fixed address has the addresses of its services.
	Networks []network.Inspect

	// The other fields are set only for a deployment of files.

	// Secrets and Configs are those of all stacks. IsLimited is set if the submitter may not see some of them.
	Secrets   []swarm.Secret
	Configs   []swarm.Config
	IsLimited bool
	// NewVersions has the secrets to which the files give other data, by name, with the services that use them.
	NewVersions map[string][]string
	// Refused has the objects of NewObjects that the cluster would refuse.
	Refused []api.PlanProblem
	// Volumes are those of the stack.
	Volumes []api.VolumeStatus
	// Down has the last specs of the services that "down" has removed.
	Down []swarm.ServiceSpec
	// EarlierFiles is set only if a service has restrictions.
	EarlierFiles compose.EarlierFiles
	// Labeled has the names and labels of the services of all stacks, because routes can refer to each other.
	Labeled []swarm.ServiceSpec
	// Routes has the routes that the cluster serves. It is set only if the stack has Traefik labels.
	Routes []api.HTTPRoute
	// Manual has the fields of each service that were last changed by hand. It and EnvChanges are set only for a dry run.
	Manual     map[string]map[string]bool
	EnvChanges []compose.EnvFileChange
	// LostValues has the questions about the variables that have lost their values.
	LostValues []api.Question
}

// Checks answers the questions that no snapshot can, because they are about the specs that the plan chooses. The answers
// come from the cluster's own rules, from registries and from nodes.
type Checks interface {
	// DryRun returns a result for each request.
	DryRun([]api.PreviewRequest) ([]api.Preview, error)
	// ImageVolumes returns the VOLUME paths of an image, and false if neither a node nor the registry tells them.
	ImageVolumes(image string, asksRegistry bool, auth string) ([]string, bool)
	// IsSameImage reports whether all nodes run the same image for two references with digests.
	IsSameImage(current, next, auth string) bool
	// RebuiltDigest returns the digest of an image that was rebuilt on the nodes under the same name, or "".
	RebuiltDigest(image string) string
}
