package store

import "github.com/shoal-cluster/shoal/cluster/api"

// VariablesOf returns the variables of a stack, sorted by name. The caller must not modify the result.
func (v *View) VariablesOf(stack string) []api.Variable {
	if stored, ok := v.StackVariables.One(ByName, stack); ok {
		return stored.Variables
	}
	return nil
}
