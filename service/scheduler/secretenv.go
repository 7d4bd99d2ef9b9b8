package scheduler

import (
	"slices"

	"shoal/cluster/api"
)

// secretVariables excludes nodes that would give a task the reference to a secret instead of its value.
type secretVariables struct{}

func (secretVariables) accepts(n *node) bool {
	return slices.Contains(n.Features, api.FeatureSecretVariables)
}

func (secretVariables) refusal(r refused) string {
	return "shoal is too old for " + api.SecretScheme + " variables" + r.on() + ": upgrade it"
}
