package api

import "time"

// The kinds in which managers store the history of stacks. Package service/records/releases reads and writes them.
const (
	KindRelease         Kind = "release"
	KindStackOrigin     Kind = "stack-origin"
	KindDeploymentOrder Kind = "deployment-order"
)

// StoredRelease is a release of a stack, with what a rollback needs. Clients get only the Release.
type StoredRelease struct {
	Meta
	Stack   string
	Release `json:"Release"`
	// Standing is that of the stack after this release. The standing of the newest release is the stack's own.
	Standing Standing `json:",omitzero"`
	// RefusedSince is true if the last deployment came after this release, and failed without changing anything.
	RefusedSince bool `json:",omitempty"`
	// Down names the services of this release that "down" or "compose rm" has removed. The next "up" gives them the same images.
	Down []string `json:",omitempty"`
	// FileIDs lists the versions of secrets and configs that are kept for as long as the release is.
	FileIDs []string `json:",omitempty"`
	// StateChunks lists the IDs of the Chunks that hold the compressed state of the stack, in order. StateSize is their
	// total size. A release that is still being deployed has no state yet.
	StateChunks []string `json:",omitempty"`
	StateSize   int      `json:",omitempty"`
	// FirstSaved is the time at which the release was created in another form, before it was converted to this kind.
	FirstSaved time.Time `json:",omitzero"`
}

// Standing says where a rollback takes a stack. It is stored in the same transaction as each result.
//
// The trouble of a stack begins with a deployment that fails or is rolled back. It lasts through further failures, manual
// changes and rollbacks without data, because none of them repairs the data.
type Standing struct {
	// Good is the last release that has worked, or the target of a rollback that has not finished.
	Good uint64 `json:",omitempty"`
	// HasFailed is set if a deployment has not succeeded since the last release that has worked.
	HasFailed bool `json:",omitempty"`
	// Undo is the release whose restore point precedes the trouble, or else the last deployment. Since is when that began.
	Undo  uint64    `json:",omitempty"`
	Since time.Time `json:",omitzero"`
	// InTrouble is set while the trouble lasts. IsAmbiguous is set if another release is as plausible as Undo.
	InTrouble   bool `json:",omitempty"`
	IsAmbiguous bool `json:",omitempty"`
}

// SavedAt returns the time at which the release was first stored.
func (r *StoredRelease) SavedAt() time.Time {
	if r.FirstSaved.IsZero() {
		return r.CreatedAt
	}
	return r.FirstSaved
}

// Kind implements Object.
func (*StoredRelease) Kind() Kind { return KindRelease }

// StackOrigin records the folder that a stack was deployed from. It is not part of a spec or of a release, so a new
// origin changes no service, and a rollback does not bring back an old origin.
type StackOrigin struct {
	Meta
	Stack  string
	Origin Origin
	// Isolation is set if the stack has a copy of the data of another stack.
	Isolation *StackIsolation `json:",omitempty"`
}

// Kind implements Object.
func (*StackOrigin) Kind() Kind { return KindStackOrigin }

// DeploymentOrder decides between overlapping deployments of one stack; see DeploymentHeader.
type DeploymentOrder struct {
	Meta
	Stack string
	// Last is the number of the deployment that began last.
	Last uint64
	// Winner is the highest number of a deployment that has taken over the stack.
	Winner uint64 `json:",omitempty"`
	// Canceled is the value that Last had when a user canceled the deployments that were not submitted yet.
	Canceled uint64 `json:",omitempty"`
}

// Kind implements Object.
func (*DeploymentOrder) Kind() Kind { return KindDeploymentOrder }
