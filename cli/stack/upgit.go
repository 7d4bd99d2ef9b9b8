package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// upFlagsWithGit lists the other flags of "shoal up" that can be combined with --git.
var upFlagsWithGit = []string{
	"project-name", "file", "env-file", "profile", "remove-orphans", "prune", "pull", "timeout", "wait-timeout", "detach", "wait", "quiet",
	"yes", "ttl", "build",
}

// HasGitFlag reports whether the user has given one of GitFlags.
func HasGitFlag(in command.Input) bool { return slices.ContainsFunc(GitFlags().Names(), in.Changed) }

// UpFromGit has the managers deploy the Compose project of a repository, by the rules of "shoal up". It reads no local file.
func UpFromGit(ctx context.Context, cli *command.CLI, in command.Input) (err error) {
	if err := checkGitFlags(in, upFlagsWithGit); err != nil {
		return err
	}
	if len(in.Args) > 0 {
		return fmt.Errorf("--git deploys all services, and takes no argument such as %q: to name the stack, use --project-name", in.Args[0])
	}
	spec := gitSpecOf(in)
	spec.Compose, spec.Files, spec.Timeout = true, in.List("file"), waitTimeout(in)
	spec.Prune = in.Bool("remove-orphans") || in.Bool("prune")
	spec.Build = in.Bool("build")
	spec.ResolveImage = string(resolveModeOf(in.Text("pull")))
	if spec.Stack, err = gitProjectName(in, spec); err != nil {
		return err
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	if !in.Changed("project-name") {
		if err := checkUnnamedGitStack(ctx, cli, spec); err != nil {
			return err
		}
	}
	g, err := setGitStack(ctx, cli, in, spec)
	if err == nil {
		err = awaitCommit(ctx, cli, g, in.Bool("quiet"))
	}
	if err != nil || in.Bool("quiet") {
		return err
	}
	return printEndpoints(ctx, cli, spec.Stack, "up")
}

// resolveModeOf converts the value of --pull.
func resolveModeOf(pull string) planner.ResolveMode {
	switch pull {
	case "always":
		return planner.ResolveAlways
	case "never":
		return planner.ResolveNever
	}
	// Like docker compose up, do not upgrade a running service only because its tag has moved in the registry.
	return planner.ResolveChanged
}

// gitProjectName returns the name of a repository's project. By default, it is the name of the project's folder in a clone.
func gitProjectName(in command.Input, spec api.GitSpec) (string, error) {
	if in.Changed("project-name") {
		return in.Text("project-name"), nil
	}
	if name := os.Getenv("COMPOSE_PROJECT_NAME"); name != "" {
		if err := compose.CheckProjectName(name); err != nil {
			return "", fmt.Errorf("COMPOSE_PROJECT_NAME=%s: %w", name, err)
		}
		return name, nil
	}
	origin := deploy.GitOrigin(spec) // This leaves out any credentials in the URL.
	name := loader.NormalizeProjectName(path.Base(path.Join(origin.Repository, origin.Path)))
	if name == "" || !strings.Contains(origin.Repository, "/") {
		return "", errors.New("cannot derive a project name from the URL of --git: check the URL, or choose a name with --project-name")
	}
	return name, nil
}

// checkUnnamedGitStack keeps a repository from replacing a stack that only has the same name, or that is protected.
func checkUnnamedGitStack(ctx context.Context, cli *command.CLI, spec api.GitSpec) error {
	stack := spec.Stack
	protected, err := cli.Cluster().ProtectedStacks(ctx)
	if err != nil {
		return err
	}
	if slices.Contains(protected, stack) {
		return api.RefuseForProtectedStack(stack, "the command must name the stack: add --project-name "+stack)
	}
	if isOwn, err := isStackOf(ctx, cli, stack, deploy.GitOrigin(spec)); isOwn || err != nil {
		return err
	}
	services, servicesErr := stackServices(ctx, cli, stack)
	volumes, volumesErr := stackVolumes(ctx, cli, stack)
	_, gitErr := cli.Cluster().GitStack(ctx, stack)
	isFromGit := gitErr == nil
	if errdefs.IsNotFound(gitErr) {
		gitErr = nil
	}
	if err := cmp.Or(servicesErr, volumesErr, gitErr); err != nil || len(services)+len(volumes) == 0 && !isFromGit {
		return err
	}
	return fmt.Errorf("stack %s or its data already exists, and was not deployed from this repository, so nothing was changed.\n"+
		"If this is a different project, choose another name with --project-name.\nIf it is the same project, add --project-name %[1]s", stack)
}
