package variableapi

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestRollbackKeepsGitFlags(t *testing.T) {
	flag := func(name, value string) api.Variable {
		return api.Variable{Name: name, Value: secret.New(value), FromGitFlag: true}
	}
	uses := []string{"ADDED", "CHANGED", "REMOVED"}
	stored := []api.Variable{flag("ADDED", "new"), flag("CHANGED", "new")}
	from := &api.ComposeSources{Uses: uses, Variables: stored}
	to := &api.ComposeSources{Uses: uses, Variables: []api.Variable{flag("CHANGED", "old"), flag("REMOVED", "old")}}
	next := rolledBack(stored, from, to, func(api.Variable) bool { return false })
	if names := api.ChangedVariables(stored, next); len(names) > 0 {
		t.Errorf("the rollback has changed the flags %v", names)
	}
}
