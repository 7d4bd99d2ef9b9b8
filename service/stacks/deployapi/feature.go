// Package deployapi plans and stores the deployments that clients submit, and runs them on the leader.
package deployapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/stacks/executor"
)

// Backups returns the backup for one run of a deployment that restores a stack, and a function that closes it.
type Backups func(*control.Control, *api.StoredDeployment) (_ executor.Backup, done func())

// Parts are what the leader needs to run deployments.
type Parts struct {
	Host    executor.Host
	Backups Backups
	// BeforeStep is as in executor.Cluster.
	BeforeStep func(ctx context.Context, stack string, step executor.Step)
}

// Feature returns the endpoints for deployments, and the job that runs them.
func Feature(host executor.Host, backups Backups) feature.Feature {
	run := func(ctx context.Context, c *control.Control) error {
		return Run(ctx, c, Parts{Host: host, Backups: backups})
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			{Spec: endpoint.PlanDeployment.Spec, Serve: handlePlan},
			{Spec: endpoint.SubmitDeployment.Spec, Serve: handleSubmit},
			feature.Find(endpoint.Deployments, List),
			feature.Handle(endpoint.DeploymentEvents, handleEvents),
			feature.Handle(endpoint.CancelDeployment, handleCancel),
		},
		Jobs: []feature.Job{{Name: "deployments", Run: run}},
	}
}
