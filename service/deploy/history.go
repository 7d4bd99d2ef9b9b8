package deploy

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// recordWithin is the timeout for recording a deployment in the release history. It applies once before and
// once after the deployment.
const recordWithin = 15 * time.Second

// refusalWithin is the timeout for reporting a refused deployment, so that an unresponsive cluster does not
// delay the error message for long.
const refusalWithin = 3 * time.Second

// RecordRefusal tries to record in the stack's release history that a deployment failed before it began, and
// returns err unchanged. Call it if a stack's Compose files cannot be loaded. Without this record, "stack
// deploy || stack rollback" would undo the previous release. The parameter stack is "" if the stack's name is
// unknown.
func (d Deployer) RecordRefusal(ctx context.Context, stack string, err error) error {
	if stack != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), refusalWithin)
		defer cancel()
		_, _ = d.Cluster.RecordRelease(ctx, stack, api.Deployment{ID: api.NewID(), Result: api.ReleaseRefused})
	}
	return err
}
