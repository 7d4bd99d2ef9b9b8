package api

import (
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	// MaxPreviews is the maximum number of changes in one dry-run request.
	MaxPreviews = 1000
	// MaxBody is the maximum body size in bytes of a request to the cluster API.
	MaxBody = 4 << 20
)

// PreviewRequest is a planned service change to evaluate in a dry run. ID is empty if the service would be created.
type PreviewRequest struct {
	ID   string `json:",omitempty"`
	Spec swarm.ServiceSpec
	// Remove is true if the service would be removed. Later requests in the same dry run can then use its
	// ports and resources.
	Remove bool `json:",omitempty"`
	// Restores is true if Spec is that of an earlier release, whose ports and networks a rollback may bring back.
	Restores bool `json:",omitempty"`
	// New lists objects that would be created before this service and the services after it. The objects have
	// no IDs yet, so specs refer to them by name. Secrets and configs need no data in a dry run.
	New *NewObjects `json:",omitempty"`
	// RegistryAuth is the X-Registry-Auth header that the real request would have.
	RegistryAuth secret.Value `json:",omitzero"`
}

// Preview is the result of a dry run: what the cluster would do with a PreviewRequest.
type Preview struct {
	// Refused is the error with which the real request would be rejected.
	Refused string `json:",omitempty"`
	// Nodes counts the tasks that would be created, by the hostname of their node.
	Nodes map[string]int `json:",omitempty"`
	// Kept counts the tasks that would keep running.
	Kept int `json:",omitempty"`
	// Waiting counts the tasks that no node would accept, and Why is the reason.
	Waiting int    `json:",omitempty"`
	Why     string `json:",omitempty"`
	// StopsFirst is set if the update order is start-first, but no node has room for a new task alongside the
	// old tasks. Its value is the reason.
	StopsFirst string `json:",omitempty"`
	// Starts is set if the service is a job that the request does not start immediately, and describes when
	// the job will start. Until then, the job's existing tasks are unaffected.
	Starts string `json:",omitempty"`
	// ResolvesSecrets is true if variables of the service get their values from secrets.
	ResolvesSecrets bool `json:",omitempty"`
	// Volumes describes what would happen to each named volume.
	Volumes []string `json:",omitempty"`
	// Warnings lists issues with the service that the user should know about, but that are not errors.
	Warnings []string `json:",omitempty"`
	// CodedWarnings has the same warnings with their codes.
	CodedWarnings []Note `json:",omitempty"`
	// Questions lists the risks to data that the user should confirm before the real request.
	Questions []Question `json:",omitempty"`
	// UnwrittenFiles lists the service's writable project paths that are known to have no written files.
	UnwrittenFiles []string `json:",omitempty"`
}

// NewObjects are the objects that a deployment creates before its services.
type NewObjects struct {
	Networks []network.CreateRequest `json:",omitempty"`
	Secrets  []swarm.SecretSpec      `json:",omitempty"`
	Configs  []swarm.ConfigSpec      `json:",omitempty"`
	Volumes  []VolumeSpec            `json:",omitempty"`
}

// Explanation says why a service or a task is in its current state.
type Explanation struct {
	Name    string   // Name is the name of the service.
	Notes   []string // Notes holds remarks about the service as a whole.
	Running int      // Running is the number of running tasks.
	// CodedNotes has the same notes with their codes.
	CodedNotes []Note `json:",omitempty"`
	// Outdated counts the running tasks that do not have the service's current
	// revision.
	Outdated int `json:",omitempty"`
	// Autoscaling is nil unless the service has an autoscaler.
	Autoscaling *Autoscaling `json:",omitempty"`
	// Tasks lists the tasks that should be running but are not, or the single task that the client asked about.
	Tasks []TaskReason `json:",omitempty"`
	// Nodes reports for each node whether it would accept one more task of the service.
	Nodes []NodeVerdict `json:",omitempty"`
	// Connection is set if the client asked whether one service may connect to another.
	Connection *Connection `json:",omitempty"`
}

// Connection describes whether the tasks of one service may connect to the tasks of another service.
type Connection struct {
	From, To string
	Networks []ConnectionOn // Networks has an entry for each network that both services are attached to.
	// Published lists the target service's published ports that other tasks can use. A port that is published on specific
	// IP addresses has one of them as a prefix.
	Published []string `json:",omitempty"`
}

// ConnectionOn describes whether a connection between two services is allowed on one network, and why.
type ConnectionOn struct {
	Network string
	Allowed bool
	Ports   []string `json:",omitempty"` // Ports lists the only allowed ports, such as 5432/tcp. An empty list means all ports.
	Why     string
}

// TaskReason is the state of a task, and the reason that task lists show for it.
type TaskReason struct {
	ID, Name, State, Why string
	Node                 string `json:",omitempty"` // Node is the hostname of the task's node.
}

// NodeVerdict describes whether a node would accept one more task of a service.
type NodeVerdict struct {
	ID, Hostname string
	Why          string // Why is the reason why the node would reject the task. It is empty if the node would accept the task.
	Tasks        int    // Tasks is the number of the service's tasks on this node.
}

// RevisionSummary describes a revision of a service to users.
type RevisionSummary struct {
	Number  uint64
	Name    string `json:",omitempty"` // Name is the user's name for the revision, such as v1.4.
	Current bool   // Current is true for the revision that the service's tasks should be running.
	// From is the number of the revision that this revision was based on. It is 0 for the first revision.
	From      uint64
	Changes   []string // Changes has one entry for each change.
	Image     string
	Tasks     int // Tasks is the number of running tasks that use this revision.
	CreatedAt time.Time
	// Failed is true if the last update to this revision was paused or rolled back.
	Failed bool `json:",omitempty"`
	// Previous is true for the revision that a rollback without a target returns to.
	Previous bool `json:",omitempty"`
}

// ClientCertRequest asks for a certificate for an API client.
type ClientCertRequest struct {
	Request string        // Request is a certificate signing request in PEM format.
	Name    string        // Name is a human-readable name for the client.
	Expiry  time.Duration // An Expiry of 0 selects the default lifetime.
	// Role, Stacks and Allow define the client's permissions, as in a TokenRequest. A client without a role
	// has full access.
	Role   string   `json:",omitempty"`
	Stacks []string `json:",omitempty"`
	Allow  []string `json:",omitempty"`
}

// ClientCert is the response to a ClientCertRequest. The certificates are in PEM format.
type ClientCert struct {
	Cert    string
	CA      string
	Expires time.Time
	// Name is the name to pass to "token rm". It has a suffix if the requested name was already in use.
	Name string `json:",omitempty"`
}

// Rebalance lists the tasks that a rebalance moved to other nodes, or would move in a dry run.
type Rebalance struct {
	Moves []Move
	Notes []string `json:",omitempty"` // Notes lists the services that are not rebalanced, with the reason for each.
}

// Move describes a task that will move to another node. To is the node on which it would be placed right now.
// The actual node is chosen when the task moves.
type Move struct {
	Task, Name, From string
	To               string `json:",omitempty"`
}
