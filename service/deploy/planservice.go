package deploy

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
)

// PlanService returns what updating one service to a spec would do. It changes nothing. If the cluster would refuse
// the update, the change's Preview has the reason.
func (d Deployer) PlanService(ctx context.Context, current api.ServiceWithReason, spec swarm.ServiceSpec) (Change, error) {
	compared := api.PlannedChange{Kind: string(api.KindService), Name: current.Spec.Name}
	planner.Compare(&compared, current.Spec, spec, health.NewUpdate(current.UpdateStatus, current.Reason), nil)
	change := changeOf(compared)
	if change.Action == planner.Unchanged {
		return change, nil
	}
	previews, err := d.Cluster.DryRunServices(ctx, []api.PreviewRequest{{ID: current.ID, Spec: spec}})
	if len(previews) == 1 {
		change.Preview = &previews[0]
	}
	return change, err
}
