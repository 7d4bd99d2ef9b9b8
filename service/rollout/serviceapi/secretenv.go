package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// CheckSecretValues returns an error if a service uses a secret as a variable, and the secret's data cannot be one.
// replaced has data that is not stored yet, by the ID of the secret that it replaces. The error says something about
// the data, so it is only for callers who may use the secret.
func CheckSecretValues(v *store.View, spec *swarm.ServiceSpec, replaced map[string][]byte) error {
	listed, _ := api.SecretVariablesOf(spec)
	_, err := api.SecretValues(listed, func(r *swarm.SecretReference) ([]byte, error) {
		data, isReplaced := replaced[r.SecretID]
		if f, ok := v.Files(api.KindSecret).Get(r.SecretID); ok && !isReplaced {
			data, _ = f.Join(v.Chunks.Get) // The new secrets of a dry run have no data. The client has checked them.
		}
		return data, nil
	})
	if err != nil {
		return control.Invalid("%v", err)
	}
	return nil
}

// checkSecretVariables is CheckSecretValues for a request whose permissions have not been checked yet.
func checkSecretVariables(c *control.Control, v *store.View, s *api.Service) error {
	unfit := CheckSecretValues(v, &s.Spec, nil)
	if unfit == nil {
		return nil
	}
	if err := c.MayReach(v, s); err != nil {
		return err
	}
	return unfit
}

// secretVariableWarnings names the variables that look like a reference to a secret, but stay text.
func secretVariableWarnings(spec *swarm.ServiceSpec) []string {
	_, unlisted := api.SecretVariablesOf(spec)
	return api.DescribeVariables(unlisted)
}

func secretVariableNotes(spec *swarm.ServiceSpec) []string {
	listed, unlisted := api.SecretVariablesOf(spec)
	return api.DescribeVariables(append(listed, unlisted...))
}
