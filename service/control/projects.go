package control

import (
	"shoal/cluster/api"
	"shoal/cluster/store"
)

// GitSpecKnown returns an error if a manager would deploy the commits of a git stack with the wrong semantics if it
// became the leader.
func GitSpecKnown(v *store.View, spec *api.GitSpec) error {
	if n := ManagerWithout(v, api.FeatureProjects); n != nil && spec.Compose {
		return olderNode(v, n, "--compose together with --git")
	}
	return nil
}

// composeGitStack returns the name of a stack that is deployed from git with Compose's semantics, or "".
func composeGitStack(v *store.View) string {
	for g := range v.GitStacks.All() {
		if g.Compose {
			return g.Stack
		}
	}
	return ""
}
