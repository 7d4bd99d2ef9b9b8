package variableapi

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// maxVariables limits the size of a stack's variables as JSON. A rollback writes them twice in one transaction: as they
// are, and as a part of the sources.
const maxVariables = 100 << 10

// put replaces the variables of a stack.
func put(tx *store.Tx, stack string, variables []api.Variable) error {
	next := &api.StackVariables{Meta: api.Meta{ID: api.NewID()}, Stack: stack}
	stored, exists := tx.StackVariables.One(store.ByName, stack)
	switch {
	case exists && len(variables) == 0:
		return tx.Delete(api.KindStackVariables, stored.ID)
	case exists:
		next = api.Clone(stored)
	case len(variables) == 0:
		return nil
	}
	next.Variables = variables
	if err := checkSize(stack, variables); err != nil {
		return err
	}
	return tx.Put(next)
}

func checkSize(stack string, variables []api.Variable) error {
	raw, err := json.Marshal(variables)
	if err == nil && len(raw) > maxVariables {
		return control.Invalid("the variables of stack %s would take %d KiB, and the limit is %d: put large values into secrets",
			stack, len(raw)>>10, maxVariables>>10)
	}
	return err
}

// with returns a copy of a sorted list that has a variable.
func with(variables []api.Variable, v api.Variable) []api.Variable {
	variables = without(variables, v.Name)
	i, _ := slices.BinarySearchFunc(variables, v.Name, func(v api.Variable, name string) int { return strings.Compare(v.Name, name) })
	return slices.Insert(variables, i, v)
}

// without returns a copy of a list that does not have a variable.
func without(variables []api.Variable, name string) []api.Variable {
	return slices.DeleteFunc(slices.Clone(variables), func(v api.Variable) bool { return v.Name == name })
}

// List returns the variables of a stack without their values.
func List(c *control.Control, stack string) ([]api.VariableStatus, error) {
	if err := c.May(access.Read, access.Variables, "", stack); err != nil {
		return nil, err
	}
	return statuses(c.View(), stack), nil
}

// Reveal returns the variables of a stack with their values.
func Reveal(ctx context.Context, c *control.Control, stack string) ([]api.VariableStatus, error) {
	if err := c.May(access.Reveal, access.Variables, "", stack); err != nil {
		return nil, err
	}
	v := c.View()
	list := statuses(v, stack)
	var names []string
	for i, variable := range v.VariablesOf(stack) {
		list[i].Value = variable.Value
		names = append(names, variable.Name)
	}
	if len(names) == 0 {
		return list, nil
	}
	return list, c.AuditValues(ctx, "reveal", stack, names)
}

func statuses(v *store.View, stack string) []api.VariableStatus {
	list := []api.VariableStatus{}
	sources := SourcesOf(v, stack)
	isRunning := hasServices(v, stack)
	for _, variable := range v.VariablesOf(stack) {
		status := api.VariableStatus{Name: variable.Name, SetAt: variable.SetAt, SetBy: variable.Author.Name, State: api.VariablePending}
		switch {
		case strings.HasSuffix(stack, api.AllPreviews):
			status.State = stateInPreviews(v, strings.TrimSuffix(stack, api.AllPreviews), variable)
		case sources == nil || !isRunning:
		case !sources.Needs(variable.Name):
			status.State = api.VariableUnused
		case hasValue(sources.Variables, variable):
			status.State = api.VariableDeployed
		}
		list = append(list, status)
	}
	return list
}

// hasValue reports whether a list has a variable with the same name and value.
func hasValue(list []api.Variable, v api.Variable) bool {
	found, ok := api.FindVariable(list, v.Name)
	return ok && found.Value == v.Value
}

func hasServices(v *store.View, stack string) bool {
	_, ok := v.Services.One(store.ByStack, stack)
	return ok
}
