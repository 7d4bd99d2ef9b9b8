package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// SaveBeforeMigration makes the restore point of a Compose project if a change of one service runs a migration, as a
// deployment of that change would. id is empty for a new service. After an error, the change must not be sent.
func (c Client) SaveBeforeMigration(ctx context.Context, stack, id string, next swarm.ServiceSpec, registryAuth string) error {
	isJob := observe.IsJobWithoutSchedule(next)
	if stack == "" || !api.HasComposeRules(next.Labels) || !isJob && next.Labels[api.BeforeLabel] == "" {
		return nil
	}
	previews, err := c.Cluster.DryRunServices(ctx, []api.PreviewRequest{{ID: id, Spec: next, RegistryAuth: secret.New(registryAuth)}})
	if err != nil {
		return err
	}
	// A change that the cluster refuses starts nothing, and reports the reason itself.
	startsMigration := func(p api.Preview) bool {
		isCommand := func(n api.Note) bool { return n.Code == api.ReasonBeforeCommand }
		return isJob && len(p.Nodes)+p.Waiting > 0 || slices.ContainsFunc(p.CodedWarnings, isCommand)
	}
	if !slices.ContainsFunc(previews, startsMigration) {
		return nil
	}
	services, err := c.Cluster.ServicesWithReasons(ctx, observe.StackFilter(stack))
	if err != nil {
		return err
	}
	specs := []swarm.ServiceSpec{next}
	for _, s := range services {
		if s.ID != id {
			specs = append(specs, s.Spec)
		}
	}
	if why := (deploy.Deployer{Cluster: c.Cluster}).SavePoint(ctx, stack, specs, ""); why != "" {
		return errors.Join(ctx.Err(), fmt.Errorf("service %s was not changed, because the change runs a migration, and no restore point "+
			"could be made: %s. To continue without a restore point, use 'shoal service update' with --label-add %s=never",
			next.Name, why, api.RestorePointsLabel))
	}
	return nil
}
