// Package variableapi implements the API operations on the variables of stacks, and keeps the sources of each stack's
// last deployment.
package variableapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the part of the daemon that manages the variables of stacks.
func Feature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Find(endpoint.Variables, List),
			feature.Handle(endpoint.RevealVariables, handleReveal),
			feature.SubmitFor(endpoint.ChangeVariables, Change),
			feature.Find(endpoint.StackInputs, Inputs),
			feature.SubmitFor(endpoint.UseStackInputs, Use),
			feature.Submit(endpoint.PreviewVariables, ForPreview),
		},
	}
}

func handleReveal(ctx context.Context, c *control.Control, in feature.Path) ([]api.VariableStatus, error) {
	return Reveal(ctx, c, in.Ref)
}
