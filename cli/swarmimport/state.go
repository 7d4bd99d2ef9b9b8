// Package swarmimport migrates a Docker Swarm to shoal, one node at a time. A plan describes what happens to
// each object, which objects will differ, and which services must wait for which node. The plan is computed
// without I/O (plan.go, service.go, move.go), and the import command then applies it to both clusters.
package swarmimport

import (
	"context"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
)

// State is the state of a Docker Swarm as returned by its API.
type State struct {
	Self     swarm.Info // The node that was queried.
	Cluster  swarm.Swarm
	Nodes    []swarm.Node
	Services []swarm.Service
	Tasks    []swarm.Task
	// Attachments are the tasks that attach standalone containers to the cluster's networks.
	Attachments []swarm.Task
	Networks    []network.Inspect
	Secrets     []swarm.Secret
	Configs     []swarm.Config
}

// Checks holds validation functions. Each returns the error with which shoal would reject an object.
type Checks struct {
	Service func(swarm.ServiceSpec) error
	Network func(network.CreateRequest) error
	Secret  func(swarm.SecretSpec) error
	Config  func(swarm.ConfigSpec) error
	Cluster func(swarm.InitRequest) error
	// Together returns errors for the objects that are rejected because they conflict with other objects,
	// keyed by kind and name.
	Together func(cluster swarm.InitRequest, nodes []string, networks []network.CreateRequest, services []swarm.ServiceSpec) (map[string]error, error)
	// Token asks a manager of the new cluster which role a join token is for.
	Token func(ctx context.Context, addr, token string) (swarm.NodeRole, error)
	// WireGuard returns an error if this machine cannot be in a WireGuard network.
	WireGuard func() error
}

// These constants describe what happens to an object in the migration.
const (
	Same    = "same"
	Differs = "differs" // The object works, but not exactly as before.
	Stops   = "stops"   // The service is down while its node migrates.
	Again   = "again"   // The job is skipped, because creating it would run it again.
	Refused = "refused"
)

// Change describes what happens to one object in the migration.
type Change struct {
	Kind, Name, Action string
	Notes              []string `json:",omitempty"`
}

// Node is a node of the Docker Swarm. A plan lists the nodes in migration order.
type Node struct {
	ID, Name, Addr string
	Role           swarm.NodeRole
	Availability   swarm.NodeAvailability
	Labels         map[string]string `json:",omitempty"`
	Notes          []string          `json:",omitempty"`
}

// Plan describes how a Docker Swarm is migrated to shoal.
type Plan struct {
	Swarm   string
	Nodes   []Node
	Changes []Change
	// Notes holds the migration plan's remarks that apply to the whole cluster rather than to a single object.
	Notes []string `json:",omitempty"`
	// Objects holds the objects to create in the new cluster.
	Objects Objects `json:"-"`
}

// Objects are the objects to create in the new cluster. They refer to each other by name, because IDs differ
// between clusters.
type Objects struct {
	Cluster  swarm.InitRequest
	Networks []network.CreateRequest
	Secrets  []swarm.SecretSpec // The Data fields are empty until the secrets have been read.
	Configs  []swarm.ConfigSpec
	Services []Service
}

// Service is a service spec together with the nodes that its migration depends on.
type Service struct {
	Spec swarm.ServiceSpec
	// Home is the node that has the data of the service's only replica. Such a service never runs in both
	// clusters at once.
	Home string `json:",omitempty"`
	// After lists the nodes that must migrate before this service starts. They run single-replica services
	// with data that share a network with this service.
	After []string `json:",omitempty"`
}

// Refused returns the kind and name of each object that cannot be migrated.
func (p Plan) Refused() (names []string) {
	for _, c := range p.Changes {
		if c.Action == Refused {
			names = append(names, c.Kind+" "+c.Name)
		}
	}
	return names
}
