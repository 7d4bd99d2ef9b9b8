package api

import (
	"strings"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/secret"
)

const (
	// MaxPreviews limits the changes that one request may ask about.
	MaxPreviews = 1000
	// MaxBody limits the body of requests about the cluster, in bytes.
	MaxBody = 4 << 20
)

// PreviewRequest is a planned change of a service. ID is empty if the service is to be
// created.
type PreviewRequest struct {
	ID   string `json:",omitempty"`
	Spec swarm.ServiceSpec
	// Remove is set if the service is to be removed: requests after this one can use
	// its ports and resources.
	Remove bool `json:",omitempty"`
	// New are objects that are created before this service, and those after it. They have no IDs yet:
	// specs refer to them by name. Secrets and configs need no data here.
	New *NewObjects `json:",omitempty"`
	// RegistryAuth is the X-Registry-Auth header that the request would have.
	RegistryAuth secret.Value `json:",omitzero"`
}

// Preview is what the cluster would do with a PreviewRequest.
type Preview struct {
	// Refused is the error that the request would get.
	Refused string `json:",omitempty"`
	// Nodes counts the tasks that would be created, by the hostname of their node.
	Nodes map[string]int `json:",omitempty"`
	// Kept counts the tasks that would keep running.
	Kept int `json:",omitempty"`
	// Waiting counts the tasks that no node would accept, and Why is the reason.
	Waiting int    `json:",omitempty"`
	Why     string `json:",omitempty"`
	// StopsFirst is set if the update order is start-first, but no node has room for a
	// new task beside the old ones: it is the reason.
	StopsFirst string `json:",omitempty"`
	// Starts is set if the service is a job that the request does not start, and says when
	// it does. Until then its tasks go on as they are.
	Starts string `json:",omitempty"`
	// Volumes says of each named volume what becomes of it.
	Volumes []string `json:",omitempty"`
	// Warnings are what the user should know of the service, though it is no error.
	Warnings []string `json:",omitempty"`
}

// NewObjects are the objects that a deployment creates before its services.
type NewObjects struct {
	Networks []network.CreateRequest `json:",omitempty"`
	Secrets  []swarm.SecretSpec      `json:",omitempty"`
	Configs  []swarm.ConfigSpec      `json:",omitempty"`
}

// Refusal says why an object would be rejected.
type Refusal struct {
	Kind         Kind
	Name, Reason string
}

// Explanation says why a service or a task is in its current state.
type Explanation struct {
	Name    string   // of the service
	Notes   []string // about the service as a whole
	Running int      // tasks that run
	// Outdated counts the running tasks that do not have the service's current
	// revision.
	Outdated int `json:",omitempty"`
	// Autoscaling is nil unless the service has an autoscaler.
	Autoscaling *Autoscaling `json:",omitempty"`
	// Tasks are the tasks that should run but do not, or the one that the client asked
	// about.
	Tasks []TaskReason `json:",omitempty"`
	// Nodes says for each node whether it would accept one more task.
	Nodes []NodeVerdict `json:",omitempty"`
	// Connection is set if the client asked about two services.
	Connection *Connection `json:",omitempty"`
}

// Connection says whether the tasks of one service may connect to those of another.
type Connection struct {
	From, To string
	Networks []ConnectionOn // that both are on
	// Published are the other's published ports, which are open to every client.
	Published []string `json:",omitempty"`
}

// ConnectionOn is the answer for one network, and the reason.
type ConnectionOn struct {
	Network string
	Allowed bool
	Ports   []string `json:",omitempty"` // the only ones, such as 5432/tcp; empty for all
	Why     string
}

// TaskReason is the state of a task, and the reason that task lists show for it.
type TaskReason struct {
	ID, Name, State, Why string
	Node                 string `json:",omitempty"` // hostname
}

// NodeVerdict says whether a node would accept one more task.
type NodeVerdict struct {
	ID, Hostname string
	Why          string // "" if it would
	Tasks        int    // tasks of the service on this node
}

// RevisionSummary describes a revision of a service to users.
type RevisionSummary struct {
	Number  uint64
	Name    string `json:",omitempty"` // see Settings.RevisionName
	Current bool   // the revision that tasks should have
	// From is the number of the revision that this one changed; 0 for the first.
	From      uint64
	Changes   []string // one entry for each change
	Image     string
	Tasks     int // running tasks that have it
	CreatedAt time.Time
}

// ClientCertRequest asks for a certificate for an API client.
type ClientCertRequest struct {
	Request string        // certificate signing request, PEM
	Name    string        // identifies the client to people
	Expiry  time.Duration // 0 for the default
	// Role, Stacks and Allow say what the client may do, as in a TokenRequest. Without a role it
	// may do everything.
	Role   string   `json:",omitempty"`
	Stacks []string `json:",omitempty"`
	Allow  []string `json:",omitempty"`
}

// ClientCert is the answer to a ClientCertRequest, in PEM.
type ClientCert struct {
	Cert    string
	CA      string
	Expires time.Time
	// Name is the name that "token rm" takes. It has a suffix if the requested name was in use. Release fffd74c sends none.
	Name string `json:",omitempty"`
}

// Rebalance lists the tasks that were moved, or would be.
type Rebalance struct {
	Moves []Move
	Notes []string `json:",omitempty"` // services that stay as they are, and why
}

// Move is a task that is to move to another node. To is where it would be placed at
// this moment; the node is chosen when it moves.
type Move struct {
	Task, Name, From string
	To               string `json:",omitempty"`
}

// warningMark separates a task's status message from the engine's warning when it
// created the container. The task runs anyway, so the warning is not an error.
const warningMark = "; warning: "

// WithWarning adds a warning to a status message, unless the message has one or the
// warning is "".
func WithWarning(message, warning string) string {
	if warning == "" || strings.Contains(message, warningMark) {
		return message
	}
	return message + warningMark + warning
}

// Warning returns the warning in a task's status; "" if there is none.
func Warning(s swarm.TaskStatus) string {
	_, warning, _ := strings.Cut(s.Message, warningMark)
	return warning
}
