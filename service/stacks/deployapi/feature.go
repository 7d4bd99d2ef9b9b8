// Package deployapi stores the deployments that clients submit, and runs them on the leader.
package deployapi

import (
	"context"
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// API returns a handler that answers the requests of the cluster's API as if a caller had sent them.
type API func(access.Caller) http.Handler

// Backups returns the backup for one run of a deployment that restores a stack, and a function that closes it.
type Backups func(*control.Control, *api.StoredDeployment) (_ deploy.Backup, done func())

// Feature returns the endpoints for deployments, and the job that runs them.
func Feature(handler API, backups Backups) feature.Feature {
	run := func(ctx context.Context, c *control.Control) error { return Run(ctx, c, handler, backups) }
	return feature.Feature{
		Endpoints: []feature.Handler{
			{Spec: endpoint.SubmitDeployment.Spec, Serve: handleSubmit},
			feature.Find(endpoint.Deployments, List),
			feature.Handle(endpoint.DeploymentEvents, handleEvents),
			feature.Handle(endpoint.CancelDeployment, handleCancel),
		},
		Jobs: []feature.Job{{Name: "deployments", Run: run}},
	}
}
