package stack

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/service/compose"
)

// explainWithheld names the variables of the original stack that a preview environment uses and does not have: in the
// error of loading its files, or else in a note.
func (f *stackFiles) explainWithheld(stack *compose.Stack, err error) error {
	unset, isUnset := errors.AsType[*compose.UnsetVariableError](err)
	missing := slices.DeleteFunc(slices.Clone(f.withheld), func(name string) bool {
		if err != nil {
			return !isUnset || unset.Name != name
		}
		return stack.Sources == nil || !stack.Sources.Needs(name) || compose.LocalValues(stack.Sources)[name] != "" ||
			compose.FillsSecretLocally(stack.Sources, name)
	})
	if len(missing) == 0 {
		return f.explainUnset(err)
	}
	text := fmt.Sprintf(`previews do not get %s from stack %s: run "shoal env set --stack %[2]s --previews %[3]s=VALUE", `+
		`or "shoal env set --stack %[2]s --generate %[3]s" if each preview can have a random value`,
		strings.Join(missing, ", "), f.preview.Of, missing[0])
	if err != nil {
		return fmt.Errorf("%w\n%s", err, capitalized(text))
	}
	stack.Notes = append(stack.Notes, text)
	return nil
}

// explainUnset adds the command that stores a required variable to an error. That command prompts for the value.
func (f *stackFiles) explainUnset(err error) error {
	unset, ok := errors.AsType[*compose.UnsetVariableError](err)
	usesCluster := f.input.Semantics == compose.ComposeSemantics && f.input.Cluster != nil && f.clusterErr == nil
	if !ok || !usesCluster {
		return err
	}
	target := f.input.Name
	if f.preview != nil {
		target = f.preview.Of + " --previews"
	}
	return fmt.Errorf("%w\nTo store a value in the cluster, run \"shoal env set --stack %s %s\"", err, target, unset.Name)
}
