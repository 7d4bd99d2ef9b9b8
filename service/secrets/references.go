package secrets

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/control"
)

// resolveData replaces the data of a secret if it is a reference to what the cluster has; see api.VariableReference. old
// is nil for a new secret. Configs have no references, because clients can read their data.
func resolveData(c *control.Control, kind api.Kind, old *api.File, spec *swarm.ConfigSpec) error {
	if kind != api.KindSecret {
		return nil
	}
	if name, ok := api.ReferencedVariable(spec.Data); ok {
		value, err := variableValue(c, spec.Labels[api.StackLabel], name)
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

// variableValue returns the value of a variable as the content of a secret of its stack. The caller must not pass it on.
func variableValue(c *control.Control, stack, name string) (secret.Value, error) {
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return secret.Value{}, err
	}
	v, ok := api.FindVariable(c.View().VariablesOf(stack), name)
	if !ok {
		return secret.Value{}, control.Invalid("stack %s has no variable %.80s: set it with \"shoal env set\"", stack, strings.TrimSpace(name))
	}
	return v.Value, nil
}
