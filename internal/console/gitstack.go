package console

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/client"
	"shoal/service/compose"
	"shoal/service/deploy"
)

// gitStatus returns the git status of a stack, or nil if the stack does not deploy from git.
func (v *visit) gitStatus(stack string) (*api.GitStatus, error) {
	return findGitStack(v.Context(), v.cluster, stack)
}

func findGitStack(ctx context.Context, cluster *client.Client, stack string) (*api.GitStatus, error) {
	if stack == "" {
		return nil, nil
	}
	g, err := cluster.GitStack(ctx, stack)
	switch {
	case errdefs.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &g, nil
}

// warnOfGit adds a warning if the next commit will overwrite a change to the stack.
func (c *confirmation) warnOfGit(v *visit, stack string) error {
	g, err := v.gitStatus(stack)
	if g != nil && !g.Pinned() && !c.Unchanged {
		c.Warnings = append(c.Warnings, "The next commit will overwrite this change, because "+stack+" deploys from "+
			deploy.Followed(&g.GitSpec)+". Make the change in the repository to keep it.")
	}
	return err
}

// gitForm returns the settings with which the form starts: those of the stack in the URL, or none.
func gitForm(v *visit) (any, error) {
	if err := v.require("update service"); err != nil {
		return nil, err
	}
	stack := v.URL.Query().Get("stack")
	g, err := v.gitStatus(stack)
	if g == nil {
		return api.GitSpec{Stack: stack}, err
	}
	return g.GitSpec, nil
}

// readGitSpec reads the git form. If the stack already deploys from the same repository, it keeps the settings for
// which the form has no field. Variables cannot be kept, because the API returns only their names.
func readGitSpec(form url.Values, current *api.GitStatus) (spec api.GitSpec, err error) {
	field := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	spec.ResolveImage = string(deploy.ResolveAlways)
	if current != nil && current.URL == field("url") {
		spec = current.GitSpec
	}
	spec.Stack, spec.URL, spec.Ref, spec.Path = form.Get("stack"), field("url"), field("ref"), field("path")
	spec.Credentials, spec.Files, spec.Set = field("credentials"), nil, nil
	spec.Prune, spec.Compose = form.Has("prune"), form.Has("compose")
	for file := range strings.SplitSeq(field("files"), ",") {
		if file = strings.TrimSpace(file); file != "" {
			spec.Files = append(spec.Files, file)
		}
	}
	if !compose.ValidName(spec.Stack) {
		return spec, invalidField("stack name", spec.Stack, "use letters, digits, dashes and underscores")
	}
	spec.Env, err = parseVariables(form.Get("variables"))
	return spec, err
}

// gitCommand returns the command that deploys a stack from git with the given settings.
func gitCommand(spec api.GitSpec) string {
	words := []string{"shoal stack deploy"}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				words = append(words, flag, shellWord(value))
			}
		}
	}
	add("--git", spec.URL)
	add("--ref", spec.Ref)
	add("--path", spec.Path)
	add("--git-secret", spec.Credentials)
	add("--git-status-secret", spec.StatusToken)
	add("--git-status-url", spec.StatusURL)
	add("--age-secret", spec.AgeKeys)
	add("-c", spec.Files...)
	add("--env-file", spec.EnvFiles...)
	add("--profile", spec.Profiles...)
	for _, variable := range spec.Env {
		add("--env", maskVariable(variable))
	}
	if spec.Prune {
		words = append(words, "--prune")
	}
	if spec.Compose {
		words = append(words, "--compose")
	}
	return strings.Join(append(words, shellWord(spec.Stack)), " ")
}

func planGitStack(v *visit, c *confirmation) error {
	current, err := v.gitStatus(c.Fields.Get("stack"))
	if err != nil {
		return err
	}
	spec, err := readGitSpec(c.Fields, current)
	if err != nil {
		return err
	}
	c.Command = gitCommand(spec)
	services, err := v.conn.ServiceList(v.Context(), swarm.ServiceListOptions{Filters: deploy.StackFilter(spec.Stack)})
	if err != nil {
		return err
	}
	if len(services) > 0 {
		c.Warnings = append(c.Warnings, "The stack already exists. The repository's file replaces the settings of its services.")
	}
	if spec.Prune {
		c.Effects = append(c.Effects, "Services that are not in the repository's file are removed.")
	}
	if spec.Credentials != "" && strings.HasPrefix(spec.URL, "http://") {
		c.Warnings = append(c.Warnings, "The credentials are sent unencrypted, because the URL uses http://.")
	}
	if current == nil {
		return nil
	}
	if flags := droppedGitFlags(current.GitSpec, spec); len(flags) > 0 {
		c.Warnings = append(c.Warnings, "The URL has changed, so these settings are removed: "+strings.Join(flags, ", ")+
			". To keep them, deploy with the command line instead.")
	}
	lost := slices.DeleteFunc(slices.Concat(current.Env, current.Set), func(name string) bool {
		return slices.ContainsFunc(spec.Env, func(variable string) bool { return variableName(variable) == name })
	})
	if len(lost) > 0 {
		c.Warnings = append(c.Warnings, "These variables lose their values: "+strings.Join(lost, ", ")+".")
	}
	return nil
}

// droppedGitFlags returns the flags of the settings that the stack loses, and for which the form has no field.
func droppedGitFlags(before, after api.GitSpec) (flags []string) {
	for flag, dropped := range map[string]bool{
		"--profile":           len(before.Profiles) > len(after.Profiles),
		"--env-file":          len(before.EnvFiles) > len(after.EnvFiles),
		"--age-secret":        before.AgeKeys != after.AgeKeys,
		"--git-status-secret": before.StatusToken != after.StatusToken,
		"--git-status-url":    before.StatusURL != after.StatusURL,
		"--build":             before.Build != after.Build,
	} {
		if dropped {
			flags = append(flags, flag)
		}
	}
	slices.Sort(flags)
	return flags
}

func deployFromGit(ctx context.Context, o *operation) error {
	current, err := findGitStack(ctx, o.Cluster, o.form.Get("stack"))
	if err != nil {
		return err
	}
	spec, err := readGitSpec(o.form, current)
	if err != nil {
		return err
	}
	_, err = o.Cluster.SetGitStack(ctx, spec)
	return o.report("Stack "+spec.Stack+" is deployed automatically from "+deploy.Followed(&spec), err)
}

func unfollowStack(ctx context.Context, o *operation) error {
	return o.report(o.form.Get("stack"), o.Cluster.RemoveGitStack(ctx, o.form.Get("stack")))
}
