package service

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// confirmUpdate asks the questions of an update's dry run, if the update can put data at risk.
func confirmUpdate(ctx context.Context, cli *command.CLI, in command.Input, next *swarm.Service) error {
	if !in.AnyChanged("mount-add", "replicas", "autoscale", "label-add", "label-rm") {
		return nil
	}
	// If the dry run fails, the update itself reports the reason.
	previews, _ := cli.Cluster().DryRunServices(ctx, []api.PreviewRequest{{ID: next.ID, Spec: next.Spec}})
	if len(previews) == 1 {
		return cli.AskOrWarn(ctx, in, previews[0].Questions)
	}
	return nil
}
