package variableapi

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Inputs lists what the cluster can provide to a deployment of a stack.
func Inputs(c *control.Control, stack string) (api.StackInputs, error) {
	v := c.View()
	inputs := api.StackInputs{Supported: true}
	// A token gets its rights in a preview environment only when the deployment creates it, so this is no error.
	if c.May(access.Read, access.Services, "", stack) != nil {
		return inputs, nil
	}
	for _, variable := range v.VariablesOf(stack) {
		if !variable.FromGitFlag || deploysFromGit(v, stack) {
			inputs.Variables = append(inputs.Variables, variable.Name)
		}
	}
	sources := keptSources(v, stack)
	for _, f := range sources.EnvFiles {
		inputs.EnvFiles = append(inputs.EnvFiles, api.EnvFile{Path: f.Path, Interpolates: f.Interpolates, OptionalFrom: f.OptionalFrom})
	}
	if hasServices(v, stack) { // The secrets of a stack are removed with its services.
		inputs.DataFrom = sources.DataFrom
		inputs.Env = slices.Sorted(maps.Keys(sources.Env))
	} else {
		inputs.RemovedDataFrom = sources.DataFrom
	}
	return inputs, nil
}

// keptSources returns the sources that the next deployment of a stack may take values from. A new stack must not get
// those of a removed stack with the same name, unless it also gets that stack's data.
func keptSources(v *store.View, stack string) *api.ComposeSources {
	if sources := SourcesOf(v, stack); sources != nil && HasRemains(v, stack) {
		return sources
	}
	return &api.ComposeSources{}
}

// HasRemains reports whether a stack has services, or volumes that may need its passwords.
func HasRemains(v *store.View, stack string) bool {
	if hasServices(v, stack) {
		return true
	}
	for volume := range v.Volumes.All() {
		if volume.Labels[api.StackLabel] == stack && volume.State != api.VolumeRemoving && volume.Type != api.DataHostPath {
			return true
		}
	}
	return false
}

// Use returns values to a deployment, which writes them into specs. A caller who may deploy can read specs anyway, so
// this needs no further right. A value that the stack has only used in secrets is not in any spec, and does need one.
func Use(ctx context.Context, c *control.Control, stack string, request api.InputRequest) (values api.InputValues, err error) {
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return values, fmt.Errorf("the Compose files need values that the cluster stores: %w", err)
	}
	v := c.View()
	sources, caller := keptSources(v, stack), c.AuthorIn(stack)
	for _, name := range request.Variables {
		variable, ok := api.FindVariable(v.VariablesOf(stack), name)
		if !ok {
			return api.InputValues{}, errChanged("variable "+name, stack)
		}
		if err := mayUse(c, stack, sources, variable, caller); err != nil {
			return api.InputValues{}, err
		}
		values.Questions = append(values.Questions, questionAboutVariable(stack, variable, caller)...)
		values.Variables = append(values.Variables, api.Variable{Name: name, Value: variable.Value, FromGitFlag: variable.FromGitFlag})
	}
	for _, path := range request.EnvFiles {
		i := slices.IndexFunc(sources.EnvFiles, func(f api.EnvFile) bool { return f.Path == path })
		if i < 0 {
			return api.InputValues{}, errChanged("env file "+path, stack)
		}
		values.Questions = append(values.Questions, questionAboutFile(path, sources.EnvFiles[i].Author, caller)...)
		values.EnvFiles = append(values.EnvFiles, api.EnvFile{Path: path, Text: sources.EnvFiles[i].Text})
	}
	values.Earlier = valuesInSpecs(sources, sources.Variables, api.ChangedVariables(sources.Variables, v.VariablesOf(stack)))
	return values, c.AuditValues(ctx, "use", stack, slices.Concat(request.Variables, request.EnvFiles))
}

func errChanged(what, stack string) error {
	return errdefs.ErrConflict.WithMessage(fmt.Sprintf("%.300s of stack %s was removed in the meantime: try again", what, stack))
}

// mayUse returns an error if a deployment would put a value into a spec that has only been in secrets so far.
func mayUse(c *control.Control, stack string, sources *api.ComposeSources, v api.Variable, caller api.Author) error {
	if !slices.Contains(sources.SecretOnly, v.Name) || v.Author.ID == caller.ID {
		return nil
	}
	if err := c.May(access.Reveal, access.Variables, v.Name, stack); err != nil {
		return fmt.Errorf("variable %s has only been the content of a secret, and these files would show its value in a spec: %w", v.Name, err)
	}
	return nil
}

// questionAbout returns a question if the deployment would use an input with privileges that its author does not have. A
// value can choose an image, a path to mount, or a file to read on the deploying machine.
func questionAbout(input, fix string, author, caller api.Author) []api.Question {
	if author.Covers(caller) {
		return nil
	}
	text := fmt.Sprintf("%s comes from %s, who has fewer privileges than this deployment: it may select images, files and mounts. %s",
		input, author.Name, fix)
	return []api.Question{{Kind: api.QuestionOtherAuthor, Subject: input, Text: text}}
}

func questionAboutVariable(stack string, v api.Variable, caller api.Author) []api.Question {
	fix := fmt.Sprintf(`Check the value, and set the same value again with "shoal env set --stack %s --no-deploy %s"`, stack, v.Name)
	return questionAbout("variable "+v.Name, fix, v.Author, caller)
}

func questionAboutFile(path string, author, caller api.Author) []api.Question {
	return questionAbout("the last release's "+path, "Deploy the project once from a folder that has your own copy of this file", author, caller)
}

// valuesInSpecs returns the values of the named variables that the sources write into specs.
func valuesInSpecs(sources *api.ComposeSources, variables []api.Variable, names []string) (values []secret.Value) {
	for _, v := range variables {
		if slices.Contains(names, v.Name) && sources.Needs(v.Name) && !slices.Contains(sources.SecretOnly, v.Name) {
			values = append(values, v.Value)
		}
	}
	return values
}
