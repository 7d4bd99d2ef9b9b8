package hookapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// Feature returns the API endpoints and the background job for webhooks. The endpoint that receives webhook
// calls (endpoint.CallWebhook) is handled by the API server itself, because such calls do not come from a
// user with permissions.
func Feature(newRegistries func() serviceapi.Registries) feature.Feature {
	run := func(ctx context.Context, c *control.Control) error {
		return Leader{Control: c, Registries: newRegistries(), Pause: Pause}.Run(ctx)
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.Webhooks, List),
			feature.Submit(endpoint.CreateWebhook, Create),
			feature.Handle(endpoint.RotateWebhook, handleRotate),
			feature.Act(endpoint.RemoveWebhook, Remove),
			feature.Handle(endpoint.RecordWebhookCall, handleRecordCall),
		},
		Jobs: []feature.Job{{Name: "webhooks", Run: run}},
	}
}

// handleRecordCall records an incoming webhook call that a manager has already verified.
func handleRecordCall(ctx context.Context, c *control.Control, in feature.Input[endpoint.RecordWebhookCallParams, endpoint.None]) (uint64, error) {
	if in.Params.Push {
		return CallForPush(ctx, c, in.Ref)
	}
	return Call(ctx, c, in.Ref)
}

func handleRotate(ctx context.Context, c *control.Control, in feature.Path) (api.HookSummary, error) {
	return Rotate(ctx, c, in.Ref)
}
