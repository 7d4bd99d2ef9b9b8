package alert

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the part of the daemon that sends alerts. The disks function returns the disk usage of the
// nodes that respond, keyed by node ID.
func Feature(disks func(context.Context) map[string]api.FileSystem) feature.Feature {
	run := func(ctx context.Context, c *control.Control) error {
		return Watcher{Control: c, Disks: disks}.Run(ctx)
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.AlertReceivers, List),
			feature.Submit(endpoint.AddAlertReceiver, Add),
			feature.Handle(endpoint.Alerts, handleAlerts),
			feature.SetFor(endpoint.RotateAlertReceiver, Rotate),
			feature.Act(endpoint.TestAlertReceiver, Test),
			feature.Act(endpoint.RemoveAlertReceiver, Remove),
		},
		Jobs: []feature.Job{{Name: "alerts", Run: run}},
	}
}

// fileSystemReader is a control.DiskReader that can also report how full the disks are without measuring their content.
type fileSystemReader interface {
	FileSystems(context.Context) map[string]api.FileSystem
}

// handleAlerts cannot use the argument of Feature, because the daemon creates its handlers before it is a manager.
func handleAlerts(ctx context.Context, c *control.Control, _ feature.Path) (api.AlertList, error) {
	disks := func(context.Context) map[string]api.FileSystem { return nil }
	if nodes, ok := c.Disks.(fileSystemReader); ok {
		disks = nodes.FileSystems
	}
	return Watcher{Control: c, Disks: disks}.Alerts(ctx), nil
}
