// Package historytest records releases for tests that run no deployments.
package historytest

import (
	"context"
	"errors"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// End ends the open release of a deployment, and returns the release that it has made.
func End(ctx context.Context, c *control.Control, d *api.StoredDeployment, e api.ReleaseEnding) (api.Release, error) {
	var made releaseapi.Recorded
	err := releaseapi.End(ctx, c, d, e, func(_ *store.Tx, recorded releaseapi.Recorded) error {
		made = recorded
		return nil
	})
	return made.Release, errors.Join(err, made.Problem)
}

// Confirm records a deployment that succeeds, and changes only the dependencies of a stack's services.
func Confirm(ctx context.Context, c *control.Control, stack string, after map[string][]api.Dependency) error {
	d := &api.StoredDeployment{Status: api.DeploymentStatus{ID: api.NewID(), Stack: stack}}
	if err := releaseapi.Begin(ctx, c, d); err != nil {
		return err
	}
	_, err := End(ctx, c, d, api.ReleaseEnding{Result: api.ReleaseSucceeded, After: after})
	return err
}
