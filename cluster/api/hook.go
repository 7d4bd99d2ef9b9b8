package api

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Hook is a webhook. Calling its URL makes the cluster check for updates immediately: for a new commit if the
// stack is deployed from git, or otherwise for new images of its services.
type Hook struct {
	Meta
	HookSpec
	Secret secret.Value
	// Requester is the user who created the webhook. The webhook works only while that user may read and
	// update its services. Images are updated with that user's current permissions, and commits are deployed
	// with the permissions of the GitStack's requester.
	Requester *Requester `json:",omitempty"`
	// Webhook calls are processed in numbered rounds. Asked is the latest round that a call is waiting for,
	// Begun is the latest round that has started, and Done is the latest round that has finished.
	Asked, Begun, Done uint64
	CalledAt           time.Time `json:",omitzero"`
	// Recheck is the latest round with a call that is not a git server's push event. Such a round also looks for
	// new images of a stack that is deployed from git, and retries its failed commit.
	Recheck uint64 `json:",omitempty"`
	// Problem is the error from the last round of webhook processing.
	Problem string `json:",omitempty"`
	// Given holds the newest image that the webhook has seen on each service, or has set there, by service ID. The webhook
	// does not set that image on the service a second time.
	Given map[string]string `json:",omitempty"`
	// Rollouts is only part of the stored format. Before says which rollouts a round has started.
	Rollouts map[string]string `json:",omitempty"`
	// Before tells what has happened since the last round began. It may be nil.
	Before *HookBaseline `json:",omitempty"`
}

// HookBaseline identifies the state of a webhook's services at the start of a round.
type HookBaseline struct {
	// Rollouts has the ID of each service's last rollout, by service ID.
	Rollouts map[string]string `json:",omitempty"`
	// Deployment is the Sequence of the stack's last deployment that had ended.
	Deployment uint64 `json:",omitempty"`
}

// Kind implements Object.
func (*Hook) Kind() Kind { return KindHook }

// HookSpec defines which service or stack a webhook updates.
type HookSpec struct {
	Name string
	// Service, if set, is the name of the only service that the webhook updates. Stack is then that service's
	// stack, if it belongs to a stack.
	Service string `json:",omitempty"`
	Stack   string `json:",omitempty"`
}

// HookPath returns the URL path at which a webhook is called.
func HookPath(id string) string { return "/shoal/hooks/" + id + "/call" }

// HookSummary is the information that clients can read about a webhook.
type HookSummary struct {
	ID string
	HookSpec
	// Host is the domain at which all nodes accept webhook calls. It is "" if only the API accepts them.
	Host     string    `json:",omitempty"`
	Secret   string    `json:",omitempty"` // Secret is returned only when the webhook is created or rotated.
	CalledAt time.Time `json:",omitzero"`
	Problem  string    `json:",omitempty"`
	// Creator is the user whose permissions the webhook uses, such as "token ci".
	Creator string `json:",omitempty"`
}

// HookResult is the response to a webhook call.
type HookResult struct {
	State HookState
	// Commit is set for a stack that is deployed from git. Otherwise Images is set, keyed by service.
	Commit string            `json:",omitempty"`
	Images map[string]string `json:",omitempty"`
	Error  string            `json:",omitempty"`
}

// HookState is the outcome of a webhook call.
type HookState string

// These are the outcomes of a webhook call.
const (
	HookAccepted  HookState = "accepted" // HookAccepted means that the caller did not wait for the result.
	HookSucceeded HookState = "succeeded"
	HookFailed    HookState = "failed"
	HookTimedOut  HookState = "timed out"
)
