// Package forecast predicts what the loss of a server would do to each stack. It has no rules for failovers or placement:
// it marks a node as down in a fork of the store, and runs the leader's planners in virtual time. See DESIGN.md.
package forecast

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// timeLimit is how long one request may keep the leader busy with rehearsals.
const timeLimit = 3 * time.Second

type request = feature.Input[endpoint.ForecastParams, feature.None]

// Feature returns the endpoint for forecasts. Requests take turns, so that together they use at most one processor.
func Feature() feature.Feature {
	turn := make(chan struct{}, 1)
	answer := func(ctx context.Context, c *control.Control, in request) ([]endpoint.Forecast, error) {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
			return Predict(ctx, c, in.Params.Stack, timeLimit)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return feature.Feature{Endpoints: []feature.Handler{feature.Handle(endpoint.Forecasts, answer)}}
}

// Predict returns the forecast for one stack, or for all stacks if name is empty. It leaves out what the caller may not
// read, and stacks that have neither running tasks nor data. Nodes that it cannot check within limit count as unchecked.
func Predict(ctx context.Context, c *control.Control, name string, limit time.Duration) ([]endpoint.Forecast, error) {
	cl := observe(c)
	stacks := cl.stacks(name)
	cl.askAboutHostPaths(ctx, c, stacks)
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, nodeID := range rehearsalOrder(stacks) {
		o, err := cl.rehearse(limited, nodeID)
		if limited.Err() != nil {
			break
		}
		if err != nil {
			return nil, err
		}
		for _, s := range stacks {
			s.consider(o)
		}
	}
	all := []endpoint.Forecast{}
	for _, s := range stacks {
		all = append(all, s.forecast(cl.view))
	}
	return all, ctx.Err()
}
