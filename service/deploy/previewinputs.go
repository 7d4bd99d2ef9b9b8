package deploy

import (
	"context"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// PreviewInputs is Inputs for a preview environment. withheld names the variables of the original stack for which the
// cluster gives the preview no value.
func (d Deployer) PreviewInputs(ctx context.Context, p Preview) (inputs *compose.ClusterInputs, withheld []string, err error) {
	if inputs, err = d.Inputs(ctx, p.Stack()); inputs == nil {
		return nil, nil, err
	}
	values, err := d.Cluster.PreviewVariables(ctx, api.StackPreviewRequest{Of: p.Of, Name: p.Name, WithData: p.WithData})
	// A reader still gets a plan.
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return nil, nil, err
	}
	for _, v := range values.Variables {
		inputs.Defaults = append(inputs.Defaults, compose.DefaultVariable{Variable: v, Questions: values.Questions[v.Name]})
	}
	return inputs, values.Withheld, nil
}
