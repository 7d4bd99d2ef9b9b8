package variableapi

import (
	"cmp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// The revert of a failed deployment undoes only its own command. So the services get the earlier values, but a variable
// that another command has set stays stored for the next deployment.

// noteRedeployment records that the next deployment of a stack belongs to the command that has changed some variables.
func noteRedeployment(tx *store.Tx, stack string, changed []string) error {
	stored, ok := tx.StackSources.One(store.ByName, stack)
	if !ok {
		return nil
	}
	next := api.Clone(stored)
	next.Changed = changed
	next.ChangedFor = cmp.Or(deployments.Last(&tx.View, stack), &api.StoredDeployment{}).Sequence + 1
	return tx.Put(next)
}

// reverting returns the deployment that is being reverted, or nil. A canceled rollback does not count, because it has
// changed the variables itself.
func reverting(v *store.View, stack string) *api.StoredDeployment {
	if d := deployments.InProgress(v, stack); d != nil && d.Status.Phase == api.DeploymentRollingBack && d.Status.RollbackTo == 0 {
		return d
	}
	return nil
}

// limitToOwnCommand returns the variables to store in a rollback. restored is what a rollback by a user would store.
func limitToOwnCommand(v *store.View, stack string, restored []api.Variable) []api.Variable {
	d := reverting(v, stack)
	if d == nil {
		return restored
	}
	next := v.VariablesOf(stack)
	sources, ok := v.StackSources.One(store.ByName, stack)
	if !ok || sources.ChangedFor != d.Sequence || d.CrashedRelease != "" {
		return next
	}
	for _, name := range sources.Changed {
		if earlier, wasSet := api.FindVariable(restored, name); wasSet {
			next = with(next, earlier)
		} else {
			next = without(next, name)
		}
	}
	return next
}

// RevertWarnings names the stored variables that the services do not have after a revert.
func RevertWarnings(v *store.View, stack string) []string {
	sources := SourcesOf(v, stack)
	if sources == nil || reverting(v, stack) == nil {
		return nil
	}
	names := api.ChangedVariables(sources.Variables, v.VariablesOf(stack))
	names = slices.DeleteFunc(names, func(name string) bool { return !sources.Needs(name) })
	if len(names) == 0 {
		return nil
	}
	return []string{"the changes of these variables stay stored for the next deployment: " + strings.Join(names, ", ")}
}
