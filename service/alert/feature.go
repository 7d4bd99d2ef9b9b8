package alert

import (
	"context"

	"shoal/cluster/api"
	"shoal/cluster/endpoint"
	"shoal/service/control"
	"shoal/service/feature"
)

// Feature returns the part of the daemon that sends alerts. The disks function returns the disk usage of the
// nodes that respond, keyed by node ID.
func Feature(disks func(context.Context) map[string]api.FileSystem) feature.Feature {
	run := func(ctx context.Context, c *control.Control) error {
		return Watcher{Control: c, Disks: disks}.Run(ctx)
	}
	alerts := func(ctx context.Context, c *control.Control, _ feature.Path) (api.AlertList, error) {
		return Watcher{Control: c, Disks: disks}.Alerts(ctx), nil
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.AlertReceivers, List),
			feature.Submit(endpoint.AddAlertReceiver, Add),
			feature.Handle(endpoint.Alerts, alerts),
			feature.SetFor(endpoint.RotateAlertReceiver, Rotate),
			feature.Act(endpoint.TestAlertReceiver, Test),
			feature.Act(endpoint.RemoveAlertReceiver, Remove),
		},
		Jobs: []feature.Job{{Name: "alerts", Run: run}},
	}
}
