package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// This file has what all commands of a Compose project share: finding the project, and checking that its stack is its own.

// SelectionFlags returns the flags that select a Compose project. They have the names that docker compose uses.
func SelectionFlags() flags.Set {
	return flags.Set{
		decryptFlag(),
		flags.List("env-file", "", "Read variables from this file instead of .env"),
		flags.List("file", "f", `Path to a Compose file, or "-" to read from stdin`).WithDefault("compose.yaml and compose.override.yaml"),
		insecureFlag(),
		previewFlag(),
		flags.List("profile", "", "Enable a Compose profile"),
		flags.Text("project-directory", "", "Base directory of relative paths").WithDefault("the directory of the first Compose file"),
		flags.Var("project-name", "p", "string", "Name of the project and its stack", projectName).WithDefault("the directory's name"),
	}
}

// projectFlags returns the flags that "shoal up" and "shoal down" share, and more.
func projectFlags(more ...*flags.Flag) flags.Set {
	return slices.Concat(SelectionFlags(), waitingFlags(), more,
		flags.Set{flags.Var("timeout", "", "duration", "Same as --wait-timeout", command.SecondsOrDuration)})
}

func waitingFlags() flags.Set {
	return flags.Set{
		flags.Bool("quiet", "q", "Suppress progress output"),
		command.WaitTimeoutFlag(),
	}
}

func projectName(name string) (string, error) { return name, compose.CheckProjectName(name) }

// waitTimeout returns how long "shoal up" or "shoal down" may wait, or 0 for no limit.
func waitTimeout(in command.Input) time.Duration {
	if in.Changed("wait-timeout") {
		return flags.Get[time.Duration](in.Set, "wait-timeout")
	}
	return flags.Get[time.Duration](in.Set, "timeout")
}

// findProject finds the Compose files and the name of the project, and stores them in the Discovery of the result's
// input. If the error is about the Compose files, the result is not nil, and may have the name.
// usesCluster says that the project will be loaded with the values that the cluster has for it.
func findProject(ctx context.Context, cli *command.CLI, in command.Input, usesCluster bool) (*stackFiles, error) {
	files, err := openFiles(ctx, cli, in, nil)
	if err != nil {
		return nil, err
	}
	if usesCluster {
		files.useCluster(ctx, in)
	}
	input := &files.input
	input.Semantics = compose.ComposeSemantics
	input.Name = in.Text("project-name")
	input.ProjectDir = in.Text("project-directory")
	// An OCI artifact does not get the environment, but the user's choice of a name must still override its own.
	if name := os.Getenv("COMPOSE_PROJECT_NAME"); name != "" {
		input.Env["COMPOSE_PROJECT_NAME"] = name
	}
	input.Discovery, err = compose.Discover(*input)
	if errors.Is(err, compose.ErrNoComposeFile) {
		err = fmt.Errorf("%w: run the command in the project's folder, or name the file with --file", err)
	}
	return files, err
}

// claimOf returns the claim of a Compose project to its stack, or to the preview environment that the flags name.
func claimOf(project *compose.Discovery, in command.Input) projectClaim {
	claim := projectClaim{stack: project.Name, flag: "--project-name", named: !project.NamedByFolder, namedByFile: project.NamedByFile}
	if in.Changed("preview") {
		claim.stack = api.PreviewStack(project.Name, in.Text("preview"))
		claim.previewOf = project.Name
	}
	if project.Dir != "" {
		claim.origin = deploy.OriginOf(project.Dir)
	}
	return claim
}

// projectClaim is the claim of a folder to the stack of a certain name. Folders such as "backend" have the same name
// in many projects, and one project must not replace another, or get its passwords and data, by accident.
type projectClaim struct {
	stack  string
	origin api.Origin
	// previewOf is the project's name if the stack is one of its preview environments.
	previewOf string
	// named is true if the user has chosen the stack's name. flag is the flag that sets the name.
	named bool
	flag  string
	// namedByFile is true if that choice is in a file. Templates and copies of a folder have the same file, so such a name
	// gives no right to a stack that is known to be another project's.
	namedByFile bool
	// adoptsUnknown is true if the caller has its own way to tell that a stack without an origin came from a folder.
	adoptsUnknown bool
	// confirm, if it is not nil, decides about a stack whose folder may be an earlier workspace of this project,
	// or whose name is in a file.
	// CI jobs have run "shoal deploy DIR" in a new folder each time since before origins were recorded.
	confirm func(api.Question) error
	// removes is true if the command removes the stack instead of deploying it. deletesData is true if the command
	// also removes the volumes.
	removes, deletesData bool
}

// check returns an error if the stack belongs to another project, unless the user has chosen its name.
func (c projectClaim) check(ctx context.Context, cli *command.CLI) error {
	return c.checkOrigin(ctx, cli, func() (api.Origin, error) { return cli.Cluster().StackOrigin(ctx, c.stack) })
}

// checkOrigin is check for a caller that may have read the stack's origin already.
func (c projectClaim) checkOrigin(ctx context.Context, cli *command.CLI, origin func() (api.Origin, error)) error {
	recorded, err := origin()
	isHidden := errdefs.IsPermissionDenied(err) // A role may deploy a stack without the right to read its origin.
	switch {
	case err != nil && !isHidden:
		return err
	case recorded != api.Origin{}:
		return c.checkRecorded(cli, recorded)
	case c.adoptsUnknown && (c.named || isHidden):
		return nil
	}
	services, err := stackServices(ctx, cli, c.stack)
	switch {
	case err != nil:
		return err
	case len(services) == 0 && (c.named || !c.deletesData):
		return nil
	case (isHidden || c.adoptsUnknown) && !c.deletesData:
		warn(cli, fmt.Sprintf("cannot check that the existing stack %s came from this folder: older versions of shoal do not record that", c.stack))
		return nil
	case len(services) == 0:
		if volumes, err := stackVolumes(ctx, cli, c.stack); err != nil || len(volumes) == 0 {
			return err
		}
	}
	return c.refuseUnlessNamed(cli, `was not deployed by "shoal up", or was deployed while a manager ran an older version of shoal`)
}

func (c projectClaim) checkRecorded(cli *command.CLI, recorded api.Origin) error {
	from := fmt.Sprintf("was deployed from another folder, %s on %s", recorded.Dir, recorded.Host)
	if recorded.Repository != "" {
		from += fmt.Sprintf(" (git repository %s)", recorded.Repository)
	}
	sameHost := recorded.Host == c.origin.Host
	otherCheckout := !sameHost || recorded.Dir != c.origin.Dir
	sharesOnlyName := c.namedByFile && c.isOfOtherProject(recorded)
	c.named = c.named && !sharesOnlyName
	mayBeMeant := sharesOnlyName || deploy.MayHaveMoved(recorded, c.origin)
	switch {
	case c.confirm != nil && !c.named && mayBeMeant:
		text := fmt.Sprintf(`stack %s %s; this folder would replace it. If this is the same project, add "%s %s". `+
			"If not, choose another name with %[3]s", c.stack, from, c.flag, cmp.Or(c.previewOf, c.stack))
		return c.confirm(api.Question{Kind: api.QuestionOtherFolder, Subject: c.stack, Text: text})
	case !deploy.SameProject(recorded, c.origin), otherCheckout && c.deletesData:
		return c.refuseUnlessNamed(cli, from)
	case otherCheckout && sameHost:
		// These may be two jobs of a CI runner, but also two installations with different .env files.
		warn(cli, fmt.Sprintf("stack %s %s; continuing, because this folder is a checkout of the same repository", c.stack, from))
	}
	return nil
}

func (c projectClaim) refuseUnlessNamed(cli *command.CLI, reason string) error {
	if !c.named {
		return c.refusal(reason)
	}
	warn(cli, fmt.Sprintf("stack %s %s; continuing, because the name was chosen explicitly", c.stack, reason))
	return nil
}

func (c projectClaim) refusal(reason string) error {
	project := cmp.Or(c.previewOf, c.stack)
	if c.removes {
		return fmt.Errorf("stack %s %s, so nothing was removed.\nTo remove it anyway, add %s %s", c.stack, reason, c.flag, project)
	}
	return fmt.Errorf("stack %s %s, so nothing was changed.\n"+
		"If this is a different project, choose another name with %s.\n"+
		"If it is the same project, for example in a folder that was moved, add %[3]s %s. "+
		"After one deployment from this folder, the flag is no longer needed", c.stack, reason, c.flag, project)
}

// warnOfOtherOrigin warns if "stack deploy --compose", which always names its stack, replaces another folder's project.
func warnOfOtherOrigin(ctx context.Context, cli *command.CLI, stack *compose.Stack) error {
	if stack.Origin == (api.Origin{}) {
		return nil
	}
	return projectClaim{stack: stack.Name, origin: stack.Origin, named: true, adoptsUnknown: true}.check(ctx, cli)
}

// stackServices does not use Docker's client, whose first request costs another round trip for the API version.
func stackServices(ctx context.Context, cli *command.CLI, stack string) ([]swarm.Service, error) {
	return observe.ServicesOf(ctx, cli.Cluster(), observe.StackFilter(stack))
}

// lookupTimeout keeps a cluster that does not answer from delaying an error message for long.
const lookupTimeout = 3 * time.Second

// isRecorded reports whether the cluster has recorded that the stack belongs to this project.
func (c projectClaim) isRecorded(ctx context.Context, cli *command.CLI) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	isOwn, err := isStackOf(ctx, cli, c.stack, c.origin)
	return err == nil && isOwn
}

// ownsByName reports whether the stack's name is enough for a command to use the stack.
func (c projectClaim) ownsByName(ctx context.Context, cli *command.CLI) bool {
	if !c.namedByFile {
		return c.named
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	recorded, _ := cli.Cluster().StackOrigin(ctx, c.stack) // A role may use a stack without the right to read its origin.
	return !c.isOfOtherProject(recorded)
}

// isOfOtherProject reports whether a stack is known to come from another project: from a folder that exists beside this one, or
// from another repository. A CI job without git has a new folder each time, so another path alone proves nothing.
func (c projectClaim) isOfOtherProject(recorded api.Origin) bool {
	return recorded != api.Origin{} && !deploy.SameProject(recorded, c.origin) && !deploy.MayHaveMoved(recorded, c.origin)
}

// isStackOf reports whether a stack was deployed from a project's folder, from another checkout of its repository, or from git.
func isStackOf(ctx context.Context, cli *command.CLI, stack string, project api.Origin) (bool, error) {
	recorded, err := cli.Cluster().StackOrigin(ctx, stack)
	isSame := err == nil && recorded != api.Origin{} && deploy.SameProject(recorded, project)
	if isSame || err != nil || project.Repository == "" {
		return isSame, err
	}
	fromGit, err := cli.Cluster().GitStack(ctx, stack)
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	return err == nil && deploy.SameProject(deploy.GitOrigin(fromGit.GitSpec), project), err
}

// checkAnyCheckout is check for a command that has the same effect in every checkout of the project.
func (c projectClaim) checkAnyCheckout(ctx context.Context, cli *command.CLI) error {
	if isOwn, err := isStackOf(ctx, cli, c.stack, c.origin); isOwn || client.IsErrConnectionFailed(err) {
		return err
	}
	return c.check(ctx, cli)
}
