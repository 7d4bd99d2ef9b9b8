package api

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
)

// Release records one deployment of a stack, or changes that were made to the stack by other means.
type Release struct {
	ID     string
	Number uint64      // Number counts the releases of a stack, starting at 1.
	Type   ReleaseType `json:",omitempty"`
	Time   time.Time
	Who    string `json:",omitempty"`
	// Source names the commit or artifact that the stack files came from. It is empty if the files came from
	// a user's local disk.
	Source string `json:",omitempty"`
	// Checkout is the git checkout that the files came from, if there was one.
	Checkout Checkout `json:",omitzero"`
	// Outside is true if the cluster detected changes that were not made by "stack deploy" or "stack rollback".
	Outside bool `json:",omitempty"`
	// RollbackTo is the number of the release that a rollback returned to.
	RollbackTo uint64 `json:",omitempty"`
	// Reverts is set if the release is the automatic rollback of a failed deployment. It is the ID of that deployment, whose
	// Type the release has, too.
	Reverts string `json:",omitempty"`
	// IsNotReverted is set if that automatic rollback has ended before its first change, and so has no release.
	IsNotReverted bool `json:",omitempty"`
	// SameAs is set if a deployment has failed, and the stack is back on the services of this earlier release.
	SameAs uint64 `json:",omitempty"`
	// WithData is true if the deployment has given the stack the data of a restore point or a backup.
	WithData bool `json:",omitempty"`
	// Changes lists the differences from the previous release, omitting values that may be secret.
	Changes []string `json:",omitempty"`
	Result  ReleaseResult
	Problem string `json:",omitempty"`
	// Confirmed is true if a later deployment changed nothing and found the stack running.
	Confirmed bool `json:",omitempty"`
	// TakenDown is true if "down" has removed the whole stack while it had this release, and the release has not run since.
	TakenDown bool `json:",omitempty"`
}

// Worked reports whether the stack is known to have run successfully with this release.
func (r *Release) Worked() bool { return r.Result == ReleaseSucceeded || r.Confirmed }

// HasFailed reports whether the deployment of the release has ended without success.
func (r *Release) HasFailed() bool {
	return !slices.Contains([]ReleaseResult{"", ReleaseSucceeded, ReleaseDeploying, ReleaseConverging}, r.Result)
}

// Running returns the number of the release whose services the stack runs after this release.
func (r *Release) Running() uint64 { return cmp.Or(r.SameAs, r.Number) }

// ReleaseType says what has made a release. Later versions may add values.
type ReleaseType string

// The types of releases.
const (
	ReleaseOfFiles    ReleaseType = "files"    // "up", "stack deploy", a commit, or a change of variables
	ReleaseOfRollback ReleaseType = "rollback" // "stack rollback"
	ReleaseOfRestore  ReleaseType = "restore"  // the restore of a backup
	ReleaseOfImages   ReleaseType = "images"   // an automatic image update
	ReleaseOfOneOff   ReleaseType = "one-off"  // the dependencies of a one-off command
	ReleaseOfScaling  ReleaseType = "scaling"  // a manual change of only the number of replicas
	ReleaseOfOutside  ReleaseType = "outside"  // any other manual change, or "docker stack deploy"
)

// ReleaseResult is the outcome of a stack deployment.
type ReleaseResult string

// The results of a deployment.
const (
	ReleaseDeploying   ReleaseResult = "deploying"
	ReleaseSucceeded   ReleaseResult = "succeeded"
	ReleaseFailed      ReleaseResult = "failed"
	ReleaseRolledBack  ReleaseResult = "rolled back" // The cluster rolled back the update of a service.
	ReleaseUnplaceable ReleaseResult = "tasks without a node"
	ReleaseTimedOut    ReleaseResult = "timed out"
	ReleaseUnfinished  ReleaseResult = "unfinished" // A later command or an error of the cluster has stopped it.
	// No client is waiting for the deployment, so the leader sets the final result.
	ReleaseConverging ReleaseResult = "converging"
)

// ReleaseEnding says how a deployment, or its revert, has ended.
type ReleaseEnding struct {
	Result  ReleaseResult
	Problem string
	// After holds the dependencies of the deployed services, keyed by service name.
	After map[string][]Dependency
	// RevertTo is set if a revert to this release follows.
	RevertTo uint64
}

// Dependency is an entry of a service's depends_on list in a Compose file.
type Dependency struct {
	Service   string // Service is the dependency's full service name in the cluster.
	Condition string
	Optional  bool `json:",omitempty"`
}

// Rollback lists the changes needed to roll a stack back to an earlier release.
type Rollback struct {
	To Release
	// DataRelease is the release whose restore point goes with the rollback, or 0. If the user has not chosen the target, it
	// is the last release before the first deployment that is undone.
	DataRelease uint64 `json:",omitempty"`
	// IsAmbiguous is set if the user must choose the target of a rollback with data, because another one is as plausible.
	IsAmbiguous bool `json:",omitempty"`
	// UndoesRestore is set if the last deployment has replaced the data, and the point of DataRelease has the data from before.
	UndoesRestore bool `json:",omitempty"`
	// Networks lists the networks that were removed after that release and must be created again.
	Networks []network.CreateRequest `json:",omitempty"`
	// Files lists the secrets and configs that are reverted to an earlier version.
	Files []ReleasedFile `json:",omitempty"`
	// Remove lists the names of services that do not exist in the target release, or that have a different
	// mode in it.
	Remove   []string `json:",omitempty"`
	Services []RollbackService
}

// RollbackService describes a service as it will be after a stack rollback.
type RollbackService struct {
	Spec    swarm.ServiceSpec
	After   []Dependency `json:",omitempty"`
	Changes bool         // Changes is true if the rollback changes the service.
}

// ReleasedFile identifies the version of a secret or config that a release uses.
type ReleasedFile struct {
	Kind    Kind
	Name    string
	ID      string
	Version uint64
}

// ReleaseRefused is the result of a command that has failed before it submitted its deployment. No release has it.
const ReleaseRefused ReleaseResult = "refused"
