package deploy

import (
	"context"
	"errors"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/client"
)

// A leader of an earlier release accepts secret:// as ordinary text. A database would then be initialized with that
// text as its password, so clients check that the leader knows better.
const olderLeaderKeepsText = "the leader runs an older version of shoal, which would use the text " + api.SecretScheme +
	"NAME as the value of a variable: upgrade all nodes first"

func keepsReferencesAsText(spec *swarm.ServiceSpec, preview api.Preview) bool {
	return preview.Refused == "" && !preview.ResolvesSecrets && api.UsesSecretVariables(spec)
}

// CheckSecretVariables returns an error if a spec has variables from secrets, and the leader does not support them.
// serviceID is "" for a new service.
func CheckSecretVariables(ctx context.Context, cluster *client.Client, serviceID string, spec swarm.ServiceSpec) error {
	if !api.UsesSecretVariables(&spec) {
		return nil
	}
	previews, err := cluster.DryRunServices(ctx, []api.PreviewRequest{{ID: serviceID, Spec: spec}})
	if len(previews) == 1 && keepsReferencesAsText(&spec, previews[0]) {
		return errors.New(olderLeaderKeepsText)
	}
	return err
}

// taskNotes lists what nodes add to the new tasks of a service: variables from secrets, and lifecycle hooks.
func taskNotes(spec *swarm.ServiceSpec) []string {
	listed, _ := api.SecretVariablesOf(spec)
	return append(api.DescribeVariables(listed), api.DescribeHooks(spec.Labels)...)
}
