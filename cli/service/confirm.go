package service

import (
	"context"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cluster/api"
)

// confirmUpdate asks the questions of an update's dry run, if the update can put data at risk. confirmed holds the IDs of
// the questions that an earlier attempt of the update has asked.
func confirmUpdate(ctx context.Context, cli *command.CLI, in command.Input, next *swarm.Service, confirmed map[string]bool) error {
	if !in.AnyChanged("mount-add", "replicas", "autoscale", "label-add") {
		return nil
	}
	// If the dry run fails, the update itself reports the reason.
	previews, _ := cli.Cluster().DryRunServices(ctx, []api.PreviewRequest{{ID: next.ID, Spec: next.Spec}})
	for _, preview := range previews {
		for _, q := range preview.Questions {
			isInResponse := q.Kind == api.QuestionSecondWriter && cli.Asker(in) == nil // The update's response has the warning.
			if confirmed[q.ID()] || isInResponse {
				continue
			}
			if err := cli.Confirmer(in).Confirm(ctx, q); err != nil {
				return err
			}
			confirmed[q.ID()] = true
		}
	}
	return nil
}
