package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for webhooks.
var (
	Webhooks = declare[None, None, []api.HookSummary](Spec{
		Name:        "Webhooks",
		Summary:     "lists the webhooks",
		Method:      http.MethodGet,
		Path:        "/shoal/hooks",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	CreateWebhook = declare[None, api.HookSpec, api.HookSummary](Spec{
		Name:    "CreateWebhook",
		Summary: "creates a webhook that updates a service or a stack, and returns its secret",
		Method:  http.MethodPost,
		Path:    "/shoal/hooks",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	RotateWebhook = declare[None, None, api.HookSummary](Spec{
		Name:    "RotateWebhook",
		Summary: "replaces the secret of a webhook, which then has the rights of the caller",
		Method:  http.MethodPost,
		Path:    "/shoal/hooks/{name}/rotate",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	RemoveWebhook = declare[None, None, None](Spec{
		Name:    "RemoveWebhook",
		Summary: "removes a webhook",
		Method:  http.MethodDelete,
		Path:    "/shoal/hooks/{name}",
		Rights:  May(access.Remove, access.Services),
		RunsOn:  Leader,
	})
	CallWebhook = declare[WebhookCallParams, None, api.HookResult](Spec{
		Name:    "CallWebhook",
		Summary: "triggers a webhook; the status is 202 if the caller does not wait, 409 if the update failed, and 504 after a timeout",
		Method:  http.MethodPost,
		Path:    "/shoal/hooks/{id}/call",
		Rights:  Rights{Rule: Public},
		RunsOn:  AnyNode,
	})
	RecordWebhookCall = declare[RecordWebhookCallParams, None, uint64](Spec{
		Name:    "RecordWebhookCall",
		Summary: "stores a webhook call that a manager has verified, and returns its number",
		Method:  http.MethodPost,
		Path:    "/shoal/hooks/{id}/rounds",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
)

// RecordWebhookCallParams are the parameters of RecordWebhookCall.
type RecordWebhookCallParams struct {
	// Push is true if the call is a git server's push event.
	Push bool `query:"push"`
}

// WebhookCallParams are the parameters of CallWebhook.
type WebhookCallParams struct {
	// Wait is "true" or a duration such as 10m, to wait for the result of the update.
	Wait string `query:"wait"`
	// Token is the secret of the webhook, for senders that cannot set headers or sign the body.
	Token string `query:"token"`
}
