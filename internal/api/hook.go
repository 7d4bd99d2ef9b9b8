package api

import (
	"time"

	"shoal/internal/secret"
)

// Hook is an address that has the cluster look for something new at once: a commit of a stack that follows a
// repository, or else images of its services.
type Hook struct {
	Meta
	HookSpec
	Secret secret.Value
	// Requester has created it. It works only while they may read and update its services. Images are updated with
	// their present rights, and commits are deployed with those of the GitStack's requester.
	Requester *Requester `json:",omitempty"`
	// Calls are served in rounds. Asked is the last round that a call waits for, Begun the last that has begun,
	// and Done the last that has ended.
	Asked, Begun, Done uint64
	CalledAt           time.Time `json:",omitzero"`
	// Problem is what went wrong in the last round.
	Problem string `json:",omitempty"`
	// Given has the image that each service got last, by its ID. None gets it a second time.
	Given map[string]string `json:",omitempty"`
}

// Kind implements Object.
func (*Hook) Kind() Kind { return KindHook }

// HookSpec says what a hook is for.
type HookSpec struct {
	Name string
	// Service is the name of the only one that it updates. Stack then is that service's, if it has one.
	Service string `json:",omitempty"`
	Stack   string `json:",omitempty"`
}

// HookPath returns the path at which a hook is called.
func HookPath(id string) string { return "/shoal/hooks/" + id + "/call" }

// HookSummary is what can be read of a hook.
type HookSummary struct {
	ID string
	HookSpec
	// Host is where all nodes answer calls; "" if only the API does.
	Host     string    `json:",omitempty"`
	Secret   string    `json:",omitempty"` // only when it is created
	CalledAt time.Time `json:",omitzero"`
	Problem  string    `json:",omitempty"`
	// Creator is whose rights it needs, such as "token ci".
	Creator string `json:",omitempty"`
}

// HookResult answers a call.
type HookResult struct {
	State HookState
	// Commit is set for a stack that follows a repository, and Images, by service, for all others.
	Commit string            `json:",omitempty"`
	Images map[string]string `json:",omitempty"`
	Error  string            `json:",omitempty"`
}

// HookState is what a call has come to.
type HookState string

// The states of calls.
const (
	HookAccepted  HookState = "accepted" // the caller does not wait
	HookSucceeded HookState = "succeeded"
	HookFailed    HookState = "failed"
	HookTimedOut  HookState = "timed out"
)
