// Package maintenance upgrades and reboots the nodes of a cluster, one after the other. A request stores a run in the
// cluster object, and whichever manager leads takes it from there. See DESIGN.md.
package maintenance

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Feature returns the endpoints and the leader's job for upgrades and reboots.
func Feature() feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.Maintenance, status),
			feature.Act(endpoint.CancelMaintenance, cancel),
			feature.Submit(endpoint.RebootNodes, reboot),
			feature.Submit(endpoint.UpgradeNodes, upgrade),
		},
		Jobs: []feature.Job{{Name: "maintenance", Run: lead}},
	}
}

// status returns the latest run without the planner's notes. Messages name services, so only callers who may read all
// services get them.
func status(c *control.Control) api.MaintenanceStatus {
	cluster := c.View().Cluster()
	if cluster == nil {
		return api.MaintenanceStatus{}
	}
	out := api.MaintenanceStatus{
		Window:         cluster.Spec.Labels[api.MaintenanceWindowLabel],
		ClusterVersion: c.View().ClusterVersion(),
		DataVersion:    c.View().DataVersion(),
	}
	if cluster.Maintenance == nil {
		return out
	}
	out.Run = cloneRun(cluster.Maintenance)
	out.Run.Baseline = nil
	hidesMessages := c.MayEverywhere(access.Read, access.Services) != nil
	for i, step := range out.Run.Steps {
		if hidesMessages {
			out.Run.Message, step.Message = "", ""
		}
		out.Run.Steps[i] = summaryOf(step)
	}
	return out
}

func cancel(ctx context.Context, c *control.Control, _ string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		run := latestRun(&tx.View)
		if !run.IsRunning() && !run.NeedsAttention() {
			return refusal("no upgrade or reboot is running")
		}
		run = cloneRun(run)
		run.Canceled = true
		return storeRun(tx, run, c.Caller().Entry("cancel", "swarm", string(run.Kind)))
	})
}
