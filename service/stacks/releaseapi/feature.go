package releaseapi

import (
	"context"
	"strconv"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// Feature returns the part of the daemon that manages the releases and preview environments of stacks.
func Feature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Find(endpoint.Releases, History),
			feature.Find(endpoint.StackOrigin, Origin),
			feature.Find(endpoint.ManualChanges, ManualChanges),
			feature.SubmitFor(endpoint.RecordRelease, Record),
			feature.SubmitFor(endpoint.KeepReleases, KeepReleases),
			feature.Find(endpoint.DownServices, DownServices),
			feature.Handle(endpoint.ForgetStack, handleForget),
			feature.Handle(endpoint.PlanStackRollback, handlePlanRollback),
			feature.SubmitFor(endpoint.RollBackStack, RollBack),
			feature.Show(endpoint.StackPreviews, Previews),
			feature.Submit(endpoint.BeginStackPreview, BeginPreview),
		},
		Jobs: []feature.Job{
			{Name: "releases and previews", Run: Run},
		},
	}
}

func handleForget(ctx context.Context, c *control.Control, in feature.Path) (endpoint.Forgotten, error) {
	wasDown := releases.IsDown(c.View(), in.Ref)
	preview, err := Forget(ctx, c, in.Ref)
	return endpoint.Forgotten{Preview: preview, WasDown: wasDown}, err
}

func handlePlanRollback(ctx context.Context, c *control.Control, in feature.Query[endpoint.StackRollbackParams]) (api.Rollback, error) {
	var number uint64
	if to := in.Params.To; to != "" {
		var err error
		if number, err = strconv.ParseUint(to, 10, 64); err != nil {
			return api.Rollback{}, control.Invalid("invalid release %q: must be a release number", to)
		}
	}
	if number == 0 && in.Params.WithData {
		return PlanDataRollback(ctx, c, in.Ref)
	}
	return PlanRollback(ctx, c, in.Ref, number)
}
