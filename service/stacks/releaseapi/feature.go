package releaseapi

import (
	"cmp"
	"context"
	"strconv"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the part of the daemon that manages the releases and preview environments of stacks.
func Feature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Find(endpoint.Releases, History),
			feature.Find(endpoint.StackOrigin, Origin),
			feature.SubmitFor(endpoint.AnnounceDeployment, Announce),
			feature.Show(endpoint.DeploymentAttempts, Attempts),
			feature.Show(endpoint.ProtectedStacks, ProtectedStacks),
			feature.Act(endpoint.ProtectStack, Protect),
			feature.Act(endpoint.UnprotectStack, Unprotect),
			feature.Find(endpoint.DownServices, DownServices),
			feature.Handle(endpoint.PlanStackRollback, handlePlanRollback),
			feature.Show(endpoint.StackPreviews, Previews),
			feature.Submit(endpoint.BeginStackPreview, BeginPreview),
		},
		Jobs: []feature.Job{
			{Name: "releases and previews", Run: Run},
		},
	}
}

func handlePlanRollback(ctx context.Context, c *control.Control, in feature.Query[endpoint.StackRollbackParams]) (api.Rollback, error) {
	number, err := strconv.ParseUint(cmp.Or(in.Params.To, "0"), 10, 64)
	if err != nil {
		return api.Rollback{}, control.Invalid("invalid release %q: must be a release number", in.Params.To)
	}
	if number == 0 && in.Params.WithData {
		return PlanDataRollback(ctx, c, in.Ref)
	}
	return PlanRollback(ctx, c, in.Ref, number)
}
