package stack

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

func deployFlags() flags.Set {
	return slices.Concat(GitFlags(), buildFlags(), previewFlags(), fileFlags(
		secretCommandsFlag(),
		flags.Bool("detach", "d", "Exit immediately instead of waiting for the stack services to converge"),
		flags.Uint("if-index", "Deploy only if the stack and the nodes are unchanged since \"stack plan\" printed this index"),
		flags.Bool("prune", "", "Prune services that are no longer referenced"),
		flags.Bool("quiet", "q", "Suppress progress output"),
		flags.Var("resolve-image", "", "string", `Query the registry to resolve image digest and supported platforms ("always", "changed", "never")`, resolveMode).
			WithDefault(`"always"`),
		restorePointFlag(),
		retryImagesFlag(),
		flags.Bool("rollback-on-failure", "", "Revert a failed deployment even if the stack file sets failure_action to pause or continue"),
		flags.Duration("timeout", "Stop waiting after this time, with exit code 4").WithDefault("none"),
		flags.Bool("with-registry-auth", "", "Send registry authentication details to Swarm agents"),
		command.YesFlag(),
	))
}

func resolveMode(value string) (string, error) {
	if planner.ResolveMode(value).Valid() {
		return value, nil
	}
	//nolint:staticcheck // ST1005: Docker's words
	return "", fmt.Errorf("Invalid option %s for flag --resolve-image", value)
}

func retryImagesFlag() *flags.Flag {
	return flags.Bool("retry-images", "", "Ask the registry again about images whose update was rolled back, and deploy them")
}

func buildFlags() flags.Set { return append(rebuildFlags(), buildAllFlag()) }

func buildAllFlag() *flags.Flag {
	return flags.Bool("build", "", "Build services with a build section even if they name an image")
}

// rebuildFlags returns the flags that force an image to be rebuilt even if its source files have not changed.
func rebuildFlags() flags.Set {
	return flags.Set{
		flags.Bool("no-cache", "", "Do not use cache when building images"),
		flags.Bool("pull", "", "Always attempt to pull newer base images when building"),
	}
}

func runDeploy(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := checkGitFlags(in, flagsAllowedWithGit); err != nil {
		return reportEarlyFailure(ctx, cli, namedStack(in), err)
	}
	if in.Changed("git") {
		return deployFromGit(ctx, cli, in)
	}
	stack, options, err := loadStack(ctx, cli, in, false)
	if err != nil {
		return reportEarlyFailure(ctx, cli, namedStack(in), err)
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	if err := warnOfOtherOrigin(ctx, cli, stack); err != nil {
		return err
	}
	out := newPrinter(cli, in)
	out.printNotes(stack)
	return out.result(out.deployer().Deploy(ctx, stack, options))
}

// loadStack reads the stack that a command's arguments and flags name, and returns it with the options for deploying it.
func loadStack(ctx context.Context, cli *command.CLI, in command.Input, onlyPlans bool) (*compose.Stack, deploy.Options, error) {
	options := optionsOf(cli, in)
	files, name, err := stackOf(ctx, cli, in)
	if err != nil {
		return nil, options, err
	}
	if options.Preview, err = previewOf(in, name); err != nil {
		return nil, options, err
	}
	if options.Preview != nil {
		name = options.Preview.Stack()
	}
	// A stack that comes from an OCI artifact is not allowed to build images, because it could name any of
	// the user's directories as its build context.
	options.Build.ReadFiles = files.source == ""
	options.NamesStack = namedStack(in) != ""
	files.onlyPlans = onlyPlans
	files.useCluster(ctx, in)
	stack, err := files.load(ctx, name)
	return stack, options, err
}

// optionsOf converts a command's flags to deployment options. If the command does not have a flag, the
// corresponding option stays unset.
func optionsOf(cli *command.CLI, in command.Input) deploy.Options {
	options := deploy.Options{
		Prune:        in.Bool("prune"),
		ResolveImage: planner.ResolveMode(in.Text("resolve-image")),
		RetryImages:  in.Bool("retry-images"),
		Build:        deploy.BuildOptions{All: in.Bool("build"), NoCache: in.Bool("no-cache"), Pull: in.Bool("pull")},
		Detach:       in.Bool("detach"),
		Timeout:      flags.Get[time.Duration](in.Set, "timeout"),
		Decrypted:    cli.Decrypted,

		RollBackOnFailure: in.Bool("rollback-on-failure"),
		Allow:             allowancesOf(in),
		RestorePoints:     flags.Get[api.PointPolicy](in.Set, "restore-point"),
	}
	if in.Bool("with-registry-auth") {
		options.RegistryAuth = registry.Auth
	}
	if in.Changed("if-index") {
		options.IfIndex = new(flags.Get[uint64](in.Set, "if-index"))
	}
	return options
}

// requireManager returns an error if this node is not a manager.
func requireManager(ctx context.Context, cli *command.CLI) error {
	api, err := cli.API()
	if err != nil {
		return err
	}
	info, err := api.Info(ctx)
	if err != nil {
		return err
	}
	if !info.Swarm.ControlAvailable {
		return errors.New(`this node is not a swarm manager. Use "shoal swarm init" or "shoal swarm join" to connect this node to swarm and try again`)
	}
	return nil
}

// reportEarlyFailure handles a deployment that failed before it changed anything. It records the failure in
// the cluster if possible, and returns the error.
func reportEarlyFailure(ctx context.Context, cli *command.CLI, stack string, err error) error {
	return deploy.Deployer{Cluster: cli.Cluster()}.RecordRefusal(ctx, stack, api.Origin{}, err)
}

// namedStack returns the stack name from the "stack deploy" command line, or "" if the command line has no
// valid stack name.
func namedStack(in command.Input) string {
	names := in.Args
	if isArtifact(names[0]) {
		names = names[1:]
	}
	switch {
	case len(names) != 1 || validStacks(names) != nil:
		return ""
	case in.Changed("preview"):
		return api.PreviewStack(names[0], in.Text("preview"))
	}
	return names[0]
}

func previewFlags() flags.Set {
	return flags.Set{previewFlag(), ttlFlag(), withDataFlag(), allowFlag()}
}

func ttlFlag() *flags.Flag {
	return flags.Var("ttl", "", "duration", "Remove the preview environment this long after its last deployment", previewTTL).WithDefault("7d")
}

func previewFlag() *flags.Flag {
	return flags.Var("preview", "", "name", "Use a preview environment: a temporary copy of the stack named STACK--NAME, served "+
		"at NAME.HOST for each of the stack's HTTP hosts", func(name string) (string, error) {
		if !api.ValidPreviewName(name) {
			return "", errors.New(api.PreviewNameRule)
		}
		return name, nil
	})
}

func previewTTL(text string) (time.Duration, error) {
	ttl, err := flags.ParseSpan(text)
	if err == nil && ttl <= 0 {
		err = errors.New("must be more than 0, such as 7d")
	}
	return ttl, err
}

// previewOf returns the preview environment that the flags request, or nil if --preview is not set.
func previewOf(in command.Input, stack string) (*deploy.Preview, error) {
	if in.Changed("preview") {
		return &deploy.Preview{
			Of: stack, Name: in.Text("preview"), TTL: flags.Get[time.Duration](in.Set, "ttl"),
			WithData: in.Bool("with-data"),
		}, nil
	}
	for _, flag := range []string{"ttl", "with-data", "allow"} {
		if in.Changed(flag) {
			return nil, fmt.Errorf("--%s only applies to preview environments: add --preview NAME", flag)
		}
	}
	return nil, nil
}
