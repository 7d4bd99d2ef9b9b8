package secrets

import (
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/control"
	"shoal/service/stacks/variableapi"
)

// resolveData replaces the data of a secret if it is a reference to what the cluster has; see api.VariableReference. old
// is nil for a new secret. Configs have no references, because clients can read their data.
func resolveData(c *control.Control, kind api.Kind, old *api.File, spec *swarm.ConfigSpec) error {
	if kind != api.KindSecret {
		return nil
	}
	if name, ok := api.ReferencedVariable(spec.Data); ok {
		value, err := variableapi.SecretValue(c, spec.Labels[api.StackLabel], name)
		spec.Data = []byte(value.Reveal())
		return err
	}
	switch {
	case string(spec.Data) != api.KeptSecretData:
	case old == nil:
		return control.Invalid("secret %s was removed since the last deployment, and its file or variable is missing here: "+
			"deploy from a checkout that has it", spec.Name)
	default:
		spec.Data = fileData(c.View(), old)
	}
	return nil
}
