package api

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// The kinds in which managers store deployments. Package service/records/deployments reads and writes them.
const (
	KindDeployment    Kind = "deployment"
	KindDeploymentLog Kind = "deployment-log"
)

// StoredDeployment is a deployment that the leader runs. Clients get only the Status.
type StoredDeployment struct {
	Meta
	Status DeploymentStatus
	// Sequence orders the deployments of a stack. Number is as in DeploymentRequest, and several deployments can share it.
	Sequence, Number uint64
	// Submitter is the caller whose rights each step needs.
	Submitter Submitter
	// Rollback is as in the request. The stack's automatic image updates use the policy of its last deployment.
	Rollback RollbackPolicy `json:",omitempty"`
	// Images is as in the request. It is kept, so that an automatic update does not try a failed image again.
	Images map[string]string `json:",omitempty"`
	// RequestChunks lists the Chunks that hold the compressed request, and RequestSize is their total size. They are
	// deleted when the deployment finishes.
	RequestChunks []string `json:",omitempty"`
	RequestSize   int      `json:",omitempty"`

	// Runs counts how often a leader has begun or continued the deployment.
	Runs uint64 `json:",omitempty"`
	// Checkpoint is what package deploy needs to continue the deployment on another leader. It may contain specs.
	Checkpoint secret.Bytes `json:",omitzero"`
	// CanceledBy is the caller who has canceled the deployment. The rollback then needs that caller's rights.
	CanceledBy *Submitter `json:",omitempty"`
	// Watched has the revision that the deployment has given to each service, by the service's ID. It is set after a success.
	Watched map[string]string `json:",omitempty"`
	// CrashedBefore has the IDs of the services that had crashed in the last good release. Their crashes revert nothing.
	CrashedBefore []string `json:",omitempty"`
	// Earlier lists the watches of earlier deployments that had not ended when this deployment was submitted.
	Earlier []EarlierWatch `json:",omitempty"`
	// Crash is set if a watched service has kept crashing.
	Crash *DeploymentError `json:",omitempty"`
	// CrashedRelease is the ID of the release that has made the crashing tasks, if that is an earlier deployment's release.
	CrashedRelease string `json:",omitempty"`
}

// Kind implements Object.
func (*StoredDeployment) Kind() Kind { return KindDeployment }

// Submitter is a caller for whom the leader acts during a deployment.
type Submitter struct {
	// Requester is nil for the cluster itself.
	Requester *Requester `json:",omitempty"`
	// From, Node and OnBehalf are as in AuditEntry.
	From     string `json:",omitempty"`
	Node     string `json:",omitempty"`
	OnBehalf bool   `json:",omitempty"`
}

// DeploymentLog has the last events of the StoredDeployment with the same ID, and its error.
type DeploymentLog struct {
	Meta
	Events []DeploymentEvent `json:",omitempty"`
	Error  *DeploymentError  `json:",omitempty"`
}

// Kind implements Object.
func (*DeploymentLog) Kind() Kind { return KindDeploymentLog }

// EarlierWatch is the watch of a successful deployment, which a later deployment continues for the services that it has
// not changed.
type EarlierWatch struct {
	// Release is the ID of the release that fails if the services crash.
	Release string
	// Services is as StoredDeployment.Watched. Only crashes after Version count, until five minutes after EndedAt.
	Services map[string]string
	Version  uint64
	EndedAt  time.Time
	// CrashedBefore is as in StoredDeployment.
	CrashedBefore []string `json:",omitempty"`
}
