package variableapi

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

// generatedBytes is the entropy of a generated value. Its hexadecimal form needs no quotes in URLs, shells or SQL, and is
// as long as frameworks require of their keys.
const generatedBytes = 32

// Change sets and removes variables of a stack. It stores nothing if the Compose files of the last deployment cannot be
// converted with the new values.
func Change(ctx context.Context, c *control.Control, stack string, change api.VariableChange) (result api.VariableResult, err error) {
	if of, isForPreviews := strings.CutSuffix(stack, api.AllPreviews); isForPreviews {
		return changeForPreviews(ctx, c, of, change)
	}
	if err := mayChange(c, stack, change); err != nil {
		return result, err
	}
	v := c.View()
	if err := mayGenerate(v, stack, change.Generate); err != nil {
		return result, err
	}
	was := v.VariablesOf(stack)
	next, err := changed(was, change, c.AuthorIn(stack), c.Now().UTC())
	if err == nil {
		err = checkSize(stack, next)
	}
	if err != nil {
		return result, err
	}
	result.Changed = api.ChangedVariables(was, next)
	git, isFromGit := v.GitStacks.One(store.ByName, stack)
	var deployed *api.ComposeSources
	switch {
	case isFromGit:
		err = mayChangeGitStack(c, git)
	case !change.NoDeploy:
		deployed, err = planRedeployment(ctx, c, stack, next, change.DryRun, &result)
	}
	if err != nil || change.DryRun {
		return result, err
	}
	err = c.Update(ctx, func(tx *store.Tx) error {
		if len(api.ChangedVariables(was, tx.VariablesOf(stack))) > 0 {
			return errdefs.ErrConflict.WithMessage("the variables of stack " + stack + " were changed by another request in the meantime: try again")
		}
		if len(result.Stack) > 0 || isFromGit && !change.NoDeploy {
			if err := noteRedeployment(tx, stack, result.Changed); err != nil {
				return err
			}
		}
		if err := put(tx, stack, next); err != nil || !isFromGit || change.NoDeploy {
			return err
		}
		result.Git, err = deployCommitAgain(tx, stack, len(result.Changed) > 0)
		return err
	})
	if err == nil {
		err = RecordSources(ctx, c, stack, deployed, nil)
	}
	return result, err
}

func mayChange(c *control.Control, stack string, change api.VariableChange) error {
	if err := c.May(access.Update, access.Variables, "", stack); err != nil {
		return err
	}
	if len(change.Remove) > 0 {
		if err := c.May(access.Remove, access.Variables, "", stack); err != nil {
			return err
		}
	}
	if !change.NoDeploy {
		if err := c.May(access.Update, access.Services, "", stack); err != nil {
			return fmt.Errorf("%w: add --no-deploy to store the change for the next deployment", err)
		}
	}
	switch {
	case len(stack) > control.MaxNameLen:
		return control.LongName(stack)
	case !control.ServiceName.MatchString(stack):
		return control.BadName(stack)
	}
	return nil
}

// maxChanges limits the names in one request. More variables than this cannot fit into maxVariables.
const maxChanges = 2000

// changed returns the variables of a stack after a change.
func changed(variables []api.Variable, change api.VariableChange, author api.Author, now time.Time) ([]api.Variable, error) {
	names := slices.Concat(slices.Sorted(maps.Keys(change.Set)), change.Generate, change.Remove)
	if len(names) > maxChanges {
		return nil, control.Invalid("the request changes %d variables, and the limit is %d", len(names), maxChanges)
	}
	for i, name := range names {
		if err := api.CheckVariableName(name); err != nil {
			return nil, control.Invalid("%v", err)
		}
		if slices.Contains(names[:i], name) {
			return nil, control.Invalid("variable %s is named twice", name)
		}
		had, exists := api.FindVariable(variables, name)
		value, isSet := change.Set[name]
		switch text := value.Reveal(); {
		case !utf8.ValidString(text) || strings.ContainsRune(text, 0):
			return nil, control.Invalid("the value of variable %s is not text: put binary data into a secret", name)
		case strings.Contains(text, masking.Mask):
			return nil, control.Invalid("variable %s was not stored: %s", name, masking.Refusal)
		case slices.Contains(change.Remove, name) && !exists:
			return nil, errdefs.ErrNotFound.WithMessage("variable " + name + ` not found: "shoal env ls" lists the variables`)
		case slices.Contains(change.Remove, name):
			variables = without(variables, name)
		case exists && (!isSet || value == had.Value):
			had.FromGitFlag = false
			had.Generated = had.Generated || !isSet
			if isSet && (author.Covers(had.Author) || !had.Author.Covers(author)) { // Typing a value again confirms it.
				had.Author = author
			}
			variables = with(variables, had)
		default:
			if !isSet {
				value = generate()
			}
			variables = with(variables, api.Variable{Name: name, Value: value, SetAt: now, Author: author, Generated: had.Generated || !isSet})
		}
	}
	return variables, nil
}

func generate() secret.Value {
	random := make([]byte, generatedBytes)
	_, _ = rand.Read(random) // Read never returns an error.
	return secret.New(hex.EncodeToString(random))
}
