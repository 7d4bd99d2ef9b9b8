package variableapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// DeployedValues returns the values in a stack's specs that a dry run must hide. It reveals nothing that the specs do not.
func DeployedValues(c *control.Control, stack string) ([]secret.Value, error) {
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return nil, err
	}
	v := c.View()
	values := compose.PrivateValuesIn(runningSpecs(v, stack), keptSources(v, stack))
	for _, r := range releases.Of(v, stack) { // The dry run of a rollback shows the specs of a release.
		state, err := releases.StateOf(v, r)
		if err != nil || state.Sources == nil {
			continue // No rollback can return to a release without a state.
		}
		var specs []swarm.ServiceSpec
		for _, s := range state.Services {
			specs = append(specs, s.Spec)
		}
		values = append(values, compose.PrivateValuesIn(specs, state.Sources)...)
	}
	return values, nil
}
