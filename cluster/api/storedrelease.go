package api

import "time"

// The kinds in which managers store the history of stacks. Package service/records/releases reads and writes them.
const (
	KindRelease         Kind = "release"
	KindStoredStack     Kind = "stack-origin"
	KindDeploymentOrder Kind = "deployment-order"
)

// StoredRelease is a release of a stack, with what a rollback needs. Clients get only the Release.
type StoredRelease struct {
	Meta
	Stack   string
	Release `json:"Release"`
	// Standing is that of the stack after this release. The standing of the newest release is the stack's own.
	Standing Standing `json:",omitzero"`
	// RefusedSince is an earlier form of StoredStack.Attempt, which only package migration reads.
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
	// Current is the last release that no command has left half done. A failed deployment returns to it.
	Current uint64 `json:",omitempty"`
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

// StoredStack is what the cluster knows about a stack besides its objects and its releases. No rollback changes it.
type StoredStack struct {
	Meta
	Stack string
	// Origin is the folder that the stack was deployed from.
	Origin Origin
	// Isolation is set if the stack has a copy of the data of another stack.
	Isolation *StackIsolation `json:",omitempty"`
	// Maintenance stays until a user turns maintenance mode off, or runs "stack rm".
	Maintenance *KeptMaintenance `json:",omitempty"`
	// IsProtected stays until an administrator lifts the protection, even if the stack is removed.
	IsProtected bool `json:",omitempty"`

	// The numbers below decide between overlapping deployments; see DeploymentHeader. Last is that of the deployment that
	// began last. Winner is the highest of a deployment that has taken over the stack.
	Last, Winner uint64 `json:",omitempty"`
	// Canceled is the value that Last had when a user canceled the deployments that were not submitted yet.
	Canceled uint64 `json:",omitempty"`
	// Removed is the number of the last removal of the whole stack.
	Removed uint64 `json:",omitempty"`
	// Attempt is set from the beginning of a deployment until it succeeds or makes a release. A rollback undoes that attempt,
	// and so leaves the last deployment alone.
	Attempt uint64 `json:",omitempty"`
	// AttemptFrom is the folder of that attempt. It becomes the Origin only if the deployment is accepted.
	AttemptFrom Origin `json:",omitzero"`
}

// Kind implements Object.
func (*StoredStack) Kind() Kind { return KindStoredStack }

// DeploymentOrder is an earlier form of the numbers in StoredStack, which only package migration reads.
type DeploymentOrder struct {
	Meta
	Stack            string
	Last             uint64
	Winner, Canceled uint64 `json:",omitempty"`
}

// Kind implements Object.
func (*DeploymentOrder) Kind() Kind { return KindDeploymentOrder }
