// Package deployapi plans and stores the deployments that clients submit, and runs them on the leader.
package deployapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/deploy/executor"
)

// Backups returns the backup for one run of a deployment that restores a stack, and a function that closes it.
type Backups func(*control.Control, *api.StoredDeployment) (_ executor.Backup, done func())

// Runner runs one stored deployment. The leader uses executor.Run.
type Runner func(context.Context, executor.Cluster, executor.Job) (executor.Outcome, error)

// Parts are what the leader needs to run deployments.
type Parts struct {
	Host    Host
	Backups Backups
	Run     Runner
}

// Feature returns the endpoints for deployments, and the job that runs them.
func Feature(host Host, backups Backups) feature.Feature {
	run := func(ctx context.Context, c *control.Control) error {
		return Run(ctx, c, Parts{Host: host, Backups: backups, Run: executor.Run})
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
