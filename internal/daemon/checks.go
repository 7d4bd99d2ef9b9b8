package daemon

import (
	"context"

	enginenet "github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
)

// ObjectChecks holds validation functions. Each returns the error with which this version of shoal would
// reject an object.
type ObjectChecks struct {
	Service func(swarm.ServiceSpec) error
	Network func(enginenet.CreateRequest) error
	Secret  func(swarm.SecretSpec) error
	Config  func(swarm.ConfigSpec) error
	Cluster func(swarm.InitRequest) error
	// Together validates the cluster settings, nodes, networks and services as a set. It returns the errors
	// that an object has only because of other objects in the set.
	Together func(cluster swarm.InitRequest, nodes []string, networks []enginenet.CreateRequest, services []swarm.ServiceSpec) (map[string]error, error)
	// Token asks a manager of the new cluster which role a join token is for.
	Token func(ctx context.Context, addr, token string) (swarm.NodeRole, error)
	// WireGuard returns an error if this machine cannot be in a WireGuard network.
	WireGuard func() error
}
