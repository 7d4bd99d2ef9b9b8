package secrets

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the feature for versions of secrets and configs.
func Feature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			replaceHandler(endpoint.ReplaceSecret, api.KindSecret),
			replaceHandler(endpoint.ReplaceConfig, api.KindConfig),
		},
		Jobs: []feature.Job{
			{Name: "old secrets and configs", Run: CollectFiles},
		},
	}
}

// replaceHandler handles the endpoint that replaces the data of a secret or config. Docker's API has no such
// endpoint, because there the data never changes. With the parameter stay=1, services in the same stack as
// the secret or config keep the old version until the stack's deployment updates them.
func replaceHandler(e endpoint.Endpoint[endpoint.ReplaceParams, swarm.ConfigSpec, endpoint.Replacement], kind api.Kind) feature.Handler {
	type input = feature.Input[endpoint.ReplaceParams, swarm.ConfigSpec]
	return feature.Handle(e, func(ctx context.Context, c *control.Control, in input) (endpoint.Replacement, error) {
		if in.Params.DryRun {
			return WouldReplace(c, kind, in.Ref, in.Body)
		}
		movers := MoveAll
		if in.Params.Stay {
			movers = MoveOthers
		}
		return Replace(ctx, c, kind, in.Ref, in.Body, movers)
	})
}
