package console

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// gitStatus returns the git status of a stack, or nil if the stack does not deploy from git.
func (v *visit) gitStatus(stack string) (*api.GitStatus, error) {
	if stack == "" {
		return nil, nil
	}
	g, err := v.cluster.GitStack(v.Context(), stack)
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

// readGitSpec reads the git form. If the stack already deploys from the same repository, it keeps the settings for
// which the form has no field. It does not read the variables.
func readGitSpec(form url.Values, current *api.GitStatus) (spec api.GitSpec, err error) {
	field := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	if current != nil && current.URL == field("url") {
		spec = current.GitSpec
	}
	spec.Stack, spec.URL, spec.Ref, spec.Path = form.Get("stack"), field("url"), field("ref"), field("path")
	spec.Credentials = field("credentials")
	spec.ResolveImage = string(resolveModeOf(form, current))
	spec.Files, spec.Env, spec.Set = nil, nil, nil
	spec.Prune, spec.Compose = form.Has("prune"), form.Has("compose")
	for file := range strings.SplitSeq(field("files"), ",") {
		if file = strings.TrimSpace(file); file != "" {
			spec.Files = append(spec.Files, file)
		}
	}
	if !compose.ValidName(spec.Stack) {
		return spec, invalidField("stack name", spec.Stack, "use letters, digits, dashes and underscores")
	}
	return spec, nil
}

// resolveModeOf returns when commits look up the tags of images. Unless the user asks for it, a push does not upgrade an
// image that the commit has not changed, such as that of a database.
func resolveModeOf(form url.Values, current *api.GitStatus) planner.ResolveMode {
	switch {
	case form.Has("update-images"):
		return planner.ResolveAlways
	case current != nil && current.ResolveImage == string(planner.ResolveNever):
		return planner.ResolveNever
	}
	return planner.ResolveChanged
}

// updatesImages reports whether each commit updates all images whose tags have moved.
func updatesImages(spec api.GitSpec) bool {
	return spec.ResolveImage == "" || spec.ResolveImage == string(planner.ResolveAlways)
}

// gitCommand returns the command that deploys a stack from git with the given settings.
func gitCommand(spec api.GitSpec) string {
	words := []string{"shoal stack deploy"}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				words = append(words, flag, commandWord(value))
			}
		}
	}
	add("--git", spec.URL)
	add("--ref", spec.Ref)
	add("--path", spec.Path)
	add("--git-secret", spec.Credentials)
	add("--git-host-key", spec.HostKey)
	add("--git-status-secret", spec.StatusToken)
	add("--git-status-url", spec.StatusURL)
	add("--age-secret", spec.AgeKeys)
	add("--wait-for-check", spec.WaitForChecks...)
	add("--preview-branches", spec.PreviewBranches...)
	add("--preview-allow", spec.PreviewAllow...)
	if spec.PreviewTTL != 0 {
		add("--ttl", spec.PreviewTTL.String())
	}
	add("-c", spec.Files...)
	add("--env-file", spec.EnvFiles...)
	add("--profile", spec.Profiles...)
	for _, variable := range spec.Env {
		add("--env", maskVariable(variable))
	}
	if !updatesImages(spec) {
		add("--resolve-image", spec.ResolveImage)
	}
	if spec.Timeout != 0 {
		add("--timeout", spec.Timeout.String())
	}
	if spec.Build {
		words = append(words, "--build")
	}
	if spec.Prune {
		words = append(words, "--prune")
	}
	if spec.Compose {
		words = append(words, "--compose")
	}
	return strings.Join(append(words, shellWord(spec.Stack)), " ")
}

// droppedGitFlags returns the flags of the settings that the stack loses, and for which the form has no field.
func droppedGitFlags(before, after api.GitSpec) (flags []string) {
	for flag, dropped := range map[string]bool{
		"--profile":           len(before.Profiles) > len(after.Profiles),
		"--env-file":          len(before.EnvFiles) > len(after.EnvFiles),
		"--age-secret":        before.AgeKeys != after.AgeKeys,
		"--git-status-secret": before.StatusToken != after.StatusToken,
		"--git-status-url":    before.StatusURL != after.StatusURL,
		"--wait-for-check":    len(before.WaitForChecks) > len(after.WaitForChecks),
		"--preview-branches":  len(before.PreviewBranches) > len(after.PreviewBranches),
		"--timeout":           before.Timeout != after.Timeout,
		"--build":             before.Build != after.Build,
	} {
		if dropped {
			flags = append(flags, flag)
		}
	}
	slices.Sort(flags)
	return flags
}

func unfollowStack(ctx context.Context, o *operation) error {
	return o.report(o.form.Get("stack"), o.Cluster.RemoveGitStack(ctx, o.form.Get("stack")))
}
