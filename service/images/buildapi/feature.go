package buildapi

import (
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the part of the daemon that builds images on nodes. It has no handler for endpoint.Build,
// because that endpoint is a stream, which the API server handles itself.
func Feature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Submit(endpoint.PlanBuild, Plan),
			feature.Find(endpoint.ReleasedBuilds, ReleasedBuilds),
			feature.Submit(endpoint.PromoteImage, Promote),
		},
		NodeCalls: []feature.NodeCall{feature.Answer(MissingStacksCall, missingStacks)},
	}
}
