package variableapi

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// SourcesOf returns the sources of a stack's last deployment, or nil. The caller must not modify the result.
func SourcesOf(v *store.View, stack string) *api.ComposeSources {
	if stored, ok := v.StackSources.One(store.ByName, stack); ok {
		return &stored.Sources
	}
	return nil
}

func putSources(tx *store.Tx, stack string, sources *api.ComposeSources) error {
	next := &api.StackSources{Meta: api.Meta{ID: api.NewID()}, Stack: stack}
	if stored, ok := tx.StackSources.One(store.ByName, stack); ok {
		if specs.Same(&stored.Sources, sources) {
			return nil
		}
		next = api.Clone(stored)
	}
	next.Sources = *sources
	return tx.Put(next)
}

func checkSourcesSize(sent *api.ComposeSources) error {
	if raw, err := json.Marshal(sent); err != nil || len(raw) > api.MaxSources {
		return errors.Join(err, control.Invalid("the sources of the deployment have more than %d KiB", api.MaxSources>>10))
	}
	return nil
}

// RecordSources stores the sources of a deployment that begins. The caller must have checked the right to deploy.
// selected names the services of a partial deployment, and is empty for any other.
func RecordSources(ctx context.Context, c *control.Control, stack string, sent *api.ComposeSources, selected []string) error {
	if sent == nil {
		return nil
	}
	if err := checkSourcesSize(sent); err != nil {
		return err
	}
	caller := c.AuthorIn(stack)
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		if err := control.CheckDeployment(ctx, tx); err != nil {
			return err
		}
		stored := tx.VariablesOf(stack)
		last := keptSources(&tx.View, stack)
		sources, variables := attribute(sent, last, stored, caller)
		if leavesOutService(&tx.View, stack, selected) {
			sources.Variables = stillDeployed(sources, last)
		}
		variables = withoutFormerGitFlags(&tx.View, stack, variables, sources.Variables)
		if !specs.Same(stored, variables) {
			if err := put(tx, stack, variables); err != nil {
				return err
			}
		}
		return putSources(tx, stack, sources)
	})
}

// leavesOutService reports whether a stack has a service that a partial deployment does not update.
func leavesOutService(v *store.View, stack string, selected []string) bool {
	for s := range v.Services.By(store.ByStack, stack) {
		if len(selected) > 0 && !slices.Contains(selected, s.Spec.Name) {
			return true
		}
	}
	return false
}

// stillDeployed returns the variables to record for a partial deployment. The other services keep the values of the last
// deployment, so a changed variable stays pending.
func stillDeployed(sources, last *api.ComposeSources) []api.Variable {
	variables := sources.Variables
	for _, name := range api.ChangedVariables(last.Variables, sources.Variables) {
		earlier, wasSet := api.FindVariable(last.Variables, name)
		isNewToFiles := len(last.Files) > 0 && !last.Needs(name)
		switch {
		case !sources.Needs(name) || isNewToFiles:
		case wasSet:
			variables = with(variables, earlier)
		default:
			variables = without(variables, name)
		}
	}
	return variables
}

// attribute returns the sources that a caller has sent with the author of each input, and the stack's variables. An
// unchanged input keeps its author. If the caller has more privileges, the input gets these, because the caller has
// been asked about it and has deployed it.
func attribute(sent, last *api.ComposeSources, stored []api.Variable, caller api.Author) (*api.ComposeSources, []api.Variable) {
	confirmed := func(author api.Author) api.Author {
		if !author.Covers(caller) && caller.Covers(author) {
			author.Admin, author.AllStacks, author.Allow = caller.Admin, caller.AllStacks, caller.Allow
		}
		return author
	}
	sources := *sent
	sources.Variables, sources.EnvFiles, sources.Author = nil, slices.Clone(sent.EnvFiles), caller
	variables := slices.Clone(stored)
	for i, v := range stored {
		if hasValue(sent.Variables, v) {
			variables[i].Author = confirmed(v.Author)
		} else if !slices.Contains(sent.SecretOnly, v.Name) {
			continue
		}
		sources.Variables = with(sources.Variables, variables[i])
	}
	for _, v := range sent.Variables {
		if !hasValue(stored, v) { // The variable has changed since the deployment read it.
			sources.Variables = with(sources.Variables, api.Variable{Name: v.Name, Value: v.Value, Author: caller})
		}
	}
	for i, f := range sources.EnvFiles {
		sources.EnvFiles[i].Author = caller
		for _, had := range last.EnvFiles {
			if had.Path == f.Path && hasAllLines(had.Text.Reveal(), f.Text.Reveal()) {
				sources.EnvFiles[i].Author = confirmed(had.Author)
			}
		}
	}
	return &sources, variables
}

// hasAllLines reports whether a text has every line of another, in the same order.
func hasAllLines(text, other string) bool {
	rest := slices.Collect(strings.Lines(text))
	for line := range strings.Lines(other) {
		i := slices.Index(rest, line)
		if i < 0 {
			return false
		}
		rest = rest[i+1:]
	}
	return true
}

// ChangedBetween returns the variables that two deployments have used with different values. Either may be nil.
func ChangedBetween(was, is *api.ComposeSources) []string {
	switch {
	case is == nil:
		return nil
	case was == nil:
		return api.ChangedVariables(nil, is.Variables)
	}
	return api.ChangedVariables(was.Variables, is.Variables)
}

// RollbackChanges returns the variables that a rollback to the sources of a release changes in the services. to may be nil.
func RollbackChanges(v *store.View, stack string, to *api.ComposeSources) []string {
	return ChangedBetween(SourcesOf(v, stack), to)
}

// RollBack returns the sources and the variables of a stack to those of a release. to is nil if the release has none.
// files lists the secrets and configs of the release.
func RollBack(ctx context.Context, c *control.Control, stack string, to *api.ComposeSources, files []api.ReleasedFile) error {
	if to == nil || specs.Same(SourcesOf(c.View(), stack), to) {
		return nil
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		stored := tx.VariablesOf(stack)
		next := rolledBack(stored, SourcesOf(&tx.View, stack), to, hadLocally(&tx.View, to, files))
		next = limitToOwnCommand(&tx.View, stack, next)
		if len(api.ChangedVariables(stored, next)) > 0 {
			if err := put(tx, stack, next); err != nil {
				return err
			}
		}
		return putSources(tx, stack, to)
	})
}

// rolledBack returns the variables of a stack after a rollback. It never discards a value that no release has: a
// variable stays as it is if it has changed since the last deployment, or if the release does not use it. It
// also stays if the release had the same value from elsewhere, because the user may have deleted that env file since.
func rolledBack(stored []api.Variable, from, to *api.ComposeSources, hadLocally func(api.Variable) bool) []api.Variable {
	if from == nil {
		return stored
	}
	pending := slices.DeleteFunc(api.ChangedVariables(from.Variables, stored), func(name string) bool {
		_, isSet := api.FindVariable(stored, name)
		return !isSet && !from.Needs(name)
	})
	next := stored
	for _, name := range api.ChangedVariables(stored, to.Variables) {
		if slices.Contains(pending, name) || !to.Needs(name) {
			continue
		}
		current, isSet := api.FindVariable(stored, name)
		earlier, wasSet := api.FindVariable(to.Variables, name)
		switch {
		case current.FromGitFlag || !isSet && earlier.FromGitFlag:
			// Flags are settings of the git stack, with which the next commit must be deployed.
		case wasSet:
			next = with(next, earlier)
		case !hadLocally(current):
			next = without(next, name)
		}
	}
	return next
}

// Restore gives a stack the variables and the sources from a backup. sources may be nil. files lists the restored secrets.
// The variables that the stack has change as in a rollback, so that a rollback undoes the restore.
func Restore(
	ctx context.Context, c *control.Control, stack string, variables []api.Variable, sources *api.ComposeSources, files []api.ReleasedFile,
) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		stored, from := tx.VariablesOf(stack), SourcesOf(&tx.View, stack)
		next := stored
		// Without a release, no rollback could bring a removed variable back.
		isRollback := sources != nil && from != nil && releases.Last(&tx.View, stack) != nil
		if isRollback {
			next = rolledBack(stored, from, sources, hadLocally(&tx.View, sources, files))
		}
		for _, v := range variables {
			if _, isSet := api.FindVariable(next, v.Name); !isSet || !isRollback {
				next = with(next, v)
			}
		}
		if err := put(tx, stack, next); err != nil || sources == nil {
			return err
		}
		return putSources(tx, stack, sources)
	})
}
