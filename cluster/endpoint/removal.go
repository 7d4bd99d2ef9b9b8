package endpoint

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Removal is the request body of RemoveStack.
type Removal struct {
	// Services has the full names of the services to remove. It is empty if the whole stack is removed.
	Services []string `json:",omitempty"`
	// KeepsReleases lets the releases of a stack stay for as long as it has data, as after "shoal down".
	KeepsReleases bool `json:",omitempty"`
	// OnlyBegins checks the rights and notes the removal in the stack's history, but removes nothing yet.
	OnlyBegins bool `json:",omitempty"`
	// Within is the time that the caller has left, or 0. Services stop without waiting for their dependents if it is short.
	Within time.Duration `json:",omitempty"`
	// Number and Phase repeat the last response. They are empty in the first request.
	Number uint64       `json:",omitempty"`
	Phase  RemovalPhase `json:",omitempty"`
}

// RemovalPhase says how far a removal has come.
type RemovalPhase string

// A removal ends with RemovalDone or RemovalFailed. In RemovalStopping, nothing is left to do but to wait.
const (
	RemovalQueued   RemovalPhase = "queued"   // A deployment of the stack is in progress.
	RemovalWaiting  RemovalPhase = "waiting"  // Services remain until their dependents have exited.
	RemovalStopping RemovalPhase = "stopping" // All objects are removed, but tasks have not exited yet.
	RemovalDone     RemovalPhase = "done"
	RemovalFailed   RemovalPhase = "failed"
)

// RemovalProgress is the response body of RemoveStack. It reports what one request has done.
type RemovalProgress struct {
	Phase RemovalPhase
	// Number is the removal's place among the stack's deployments. A later deployment ends the removal.
	Number  uint64          `json:",omitempty"`
	Objects []RemovedObject `json:",omitempty"`
	// Advice says what would help the services whose tasks were killed at the end of their grace period.
	Advice []string `json:",omitempty"`
	// WasFollowed reports that the stack is no longer deployed from git. BranchPreviews are its previews, which stay.
	WasFollowed    bool     `json:",omitempty"`
	BranchPreviews []string `json:",omitempty"`
	// WasPreview reports that the stack was a preview environment, whose volumes the leader now deletes.
	WasPreview bool `json:",omitempty"`
	// WasDown reports that the releases were deleted that the stack had kept after "down".
	WasDown bool `json:",omitempty"`
}

// RemovedObject is an object that a removal has removed, or has failed to remove.
type RemovedObject struct {
	api.StackObject
	Problem string `json:",omitempty"`
}
