package deploy

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/client"
)

// CheckSecretVariables returns nil.
//
// Deprecated: Every supported leader resolves variables from secrets.
func CheckSecretVariables(context.Context, *client.Client, string, swarm.ServiceSpec) error {
	return nil
}

// RequireVariables returns an error if the leader cannot be asked for the variables of a stack.
//
// Deprecated: Every supported leader stores variables.
func (d Deployer) RequireVariables(ctx context.Context, stack string) error {
	_, err := d.Cluster.StackInputs(ctx, stack)
	return err
}
