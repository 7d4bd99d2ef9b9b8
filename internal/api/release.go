package api

import (
	"strings"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
)

// Release is one deployment of a stack, or what was changed in it in another way.
type Release struct {
	ID     string
	Number uint64 // counts from 1 within the stack
	Time   time.Time
	Who    string `json:",omitempty"`
	// Source names the commit or artifact that the files were from; "" if they were on somebody's disk.
	Source string `json:",omitempty"`
	// Outside is set if the cluster found the changes: they were not made by stack deploy or stack rollback.
	Outside bool `json:",omitempty"`
	// RollbackTo is the number of the release that a rollback returned to.
	RollbackTo uint64 `json:",omitempty"`
	// Changes are the differences to the release before, without values that may be secrets.
	Changes []string `json:",omitempty"`
	Result  ReleaseResult
	Problem string `json:",omitempty"`
	// Confirmed is set if a later deployment changed nothing, and found the stack running.
	Confirmed bool `json:",omitempty"`
}

// Worked reports whether the stack is known to have run as the release left it.
func (r *Release) Worked() bool { return r.Result == ReleaseSucceeded || r.Confirmed }

// ReleaseResult is how a deployment ended.
type ReleaseResult string

// The results of a deployment.
const (
	ReleaseDeploying   ReleaseResult = "deploying"
	ReleaseSucceeded   ReleaseResult = "succeeded"
	ReleaseFailed      ReleaseResult = "failed"
	ReleaseRolledBack  ReleaseResult = "rolled back" // the cluster took the update of a service back
	ReleaseUnplaceable ReleaseResult = "tasks without a node"
	ReleaseTimedOut    ReleaseResult = "timed out"
	ReleaseUnfinished  ReleaseResult = "unfinished" // its client did not get to the end
	ReleaseConverging  ReleaseResult = "converging" // no client waits: the leader sets the result
)

// Deployment is what a client says of a deployment, before its first change and after its last.
type Deployment struct {
	ID         string // chosen by the client
	Source     string `json:",omitempty"`
	RollbackTo uint64 `json:",omitempty"`
	// Result is ReleaseDeploying at the beginning.
	Result  ReleaseResult
	Problem string `json:",omitempty"`
	// After has the dependencies of the services in the files, by the services' names.
	After map[string][]Dependency `json:",omitempty"`
}

// Dependency is an entry of depends_on.
type Dependency struct {
	Service   string // its name in the cluster
	Condition string
	Optional  bool `json:",omitempty"`
}

// Rollback is what it takes to return a stack to a release.
type Rollback struct {
	To Release
	// Networks have been removed since, and must be created again.
	Networks []network.CreateRequest `json:",omitempty"`
	// Files are the secrets and configs whose names return to an earlier version.
	Files []ReleasedFile `json:",omitempty"`
	// Remove has the names of services that the release lacks, or has in another mode.
	Remove   []string `json:",omitempty"`
	Services []RollbackService
}

// RollbackService is a service as a rollback leaves it.
type RollbackService struct {
	Spec    swarm.ServiceSpec
	After   []Dependency `json:",omitempty"`
	Changes bool         // it is not like this at present
}

// ReleasedFile is the version of a secret or config that a release has.
type ReleasedFile struct {
	Kind    Kind
	Name    string
	ID      string
	Version uint64
}

// RollbackStep returns one object of a stack to a release.
type RollbackStep struct {
	To   uint64
	Kind Kind // a service, secret or config
	Name string
}

// ReleasePrefix begins the names of the configs in which managers store releases; see package releases. Managers
// of all versions hide from clients what begins with acme/.
const ReleasePrefix = "acme/releases/"

// IsRelease reports whether a file stores a release.
func (f *File) IsRelease() bool {
	return f.Of == KindConfig && strings.HasPrefix(f.Spec.Name, ReleasePrefix)
}

// ReleaseRefused is what a client says of a deployment that has failed before it began. No release has this result.
const ReleaseRefused ReleaseResult = "refused"
