package console

import (
	"context"
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func httpMaintenanceArea() area {
	return area{
		actions: map[string]action{
			"begin-http-maintenance": {
				needs: "update service", label: "Turn on", command: "http maintenance on {name}", run: beginHTTPMaintenance, style: danger,
				title: "Turn on maintenance mode for {name}?", ask: "Visitors cannot use the site until you turn it off.",
			},
			"end-http-maintenance": {
				needs: "update service", label: "End maintenance", command: "http maintenance off {name}", run: endHTTPMaintenance,
			},
		},
	}
}

func beginHTTPMaintenance(ctx context.Context, o *operation) (err error) {
	mode := api.HTTPMaintenance{Message: o.field("message")}
	if allow := o.field("allow"); allow != "" {
		if mode.Allow, err = api.ParseSubnets(allow); err != nil {
			return fmt.Errorf("clients that are let through: %w", err)
		}
	}
	return o.report(o.field("name"), o.Cluster.BeginHTTPMaintenance(ctx, o.field("name"), mode))
}

func endHTTPMaintenance(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Cluster.EndHTTPMaintenance(ctx, o.field("name")))
}
