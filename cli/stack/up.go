package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// UpCommand returns the "shoal up" command.
func UpCommand() command.Spec {
	return command.Spec{
		Name: "up", Args: "[SERVICE...]", Usage: "Build and deploy the Compose project in this folder, and wait until it runs",
		Arity: command.AnyNumber, Run: hidingDecrypted(runUp, withFormat),
		Flags: projectFlags(append(append(deploymentFlags().Without("format"), GitFlags()...),
			flags.Text("format", "", `Print the result, or the plan of --dry-run, as "json" or with a Go template`),
			progressFlag(),
			flags.Bool("build", "", "Build images even if their files have not changed, to use changed base images"),
			flags.Bool("detach", "d", "Accepted as in docker compose: services always run in the background"),
			flags.Bool("wait", "", "Accepted as in docker compose: the command always waits for the services"),
		)...),
		Examples: upExamples,
	}
}

// UpFlags returns the flags that Up reads, apart from SelectionFlags.
func UpFlags() flags.Set { return append(deploymentFlags(), waitingFlags()...) }

// deploymentFlags returns the flags that "shoal up" and "shoal compose up" share.
func deploymentFlags() flags.Set {
	return flags.Set{
		secretCommandsFlag(),
		flags.Bool("dry-run", "", `Show what would change, as "stack plan" does, and change nothing`),
		flags.Bool("force-recreate", "", "Replace the tasks of the selected services even if nothing has changed"),
		flags.Text("format", "", `Format the output of --dry-run: "json" or a Go template`),
		flags.Uint("if-index", "Deploy only if the stack and the nodes are unchanged since --dry-run printed this index"),
		flags.Text("images-from", "", "Build nothing, and deploy the built images of this stack's current successful release"),
		flags.Bool("no-build", "", "Do not build images; services keep the image that was last built for them"),
		flags.Bool("no-cache", "", "Do not use cache when building images"),
		flags.Bool("no-deps", "", "Do not deploy the services that the named services depend on"),
		flags.Bool("prune", "", "Same as --remove-orphans").Hide(),
		flags.Var("pull", "", "string", `When to look for newer images and base images in the registry ("always", "missing", "never")`,
			flags.OneOf([]string{"always", "missing", "never"})).WithDefault(`"missing"`),
		flags.Bool("remove-orphans", "", "Remove the project's services that the Compose files do not define"),
		flags.Bool("renew-anon-volumes", "V", "Give the selected services new anonymous volumes, filled from their images; the old volumes are kept"),
		retryImagesFlag(),
		flags.Many("scale", "", "list", "Set the number of replicas of a service: SERVICE=NUMBER", parseScale),
		ttlFlag(),
		withDataFlag(),
		allowFlag(),
		restorePointFlag(),
		command.YesFlag(),
		flags.Bool("with-registry-auth", "", `Store your "docker login" credentials with all services; with =false, store no credentials`).
			WithDefault("only for images that the cluster cannot pull otherwise"),
	}
}

// scale is a parsed value of --scale.
type scale struct {
	service  string
	replicas int
}

func parseScale(text string) (scale, error) {
	service, number, _ := strings.Cut(text, "=")
	replicas, err := strconv.ParseUint(number, 10, 31)
	if service == "" || err != nil {
		return scale{}, errors.New("must be SERVICE=NUMBER, such as web=3")
	}
	return scale{service: service, replicas: int(replicas)}, nil
}

func selectionOf(in command.Input) compose.Selection {
	selection := compose.Selection{Services: in.Args, NoDeps: in.Bool("no-deps"), Scale: map[string]int{}}
	for _, s := range flags.Get[[]scale](in.Set, "scale") {
		selection.Scale[s.service] = s.replicas
	}
	return selection
}

func checkUpFlags(in command.Input, hooks UpHooks) error {
	switch {
	case in.Changed("images-from") && !compose.ValidName(in.Text("images-from")):
		return fmt.Errorf("--images-from %q: must be the name of a stack", in.Text("images-from"))
	case in.Changed("images-from") && in.AnyChanged("build", "no-build", "no-cache"):
		return errors.New("--images-from cannot be used with --build, --no-build or --no-cache")
	case in.Bool("no-build") && (in.Bool("build") || in.Bool("no-cache")):
		return errors.New("--no-build cannot be used with --build or --no-cache")
	case in.Changed("format") && !in.Bool("dry-run") && hooks.outcome == nil:
		return errors.New("--format needs --dry-run")
	}
	return nil
}

// Deployment is a project that is about to be deployed.
type Deployment struct {
	Stack *compose.Stack
	// Outline has all services of the Compose files, not only the selected ones.
	Outline  []compose.ServiceOutline
	Project  *compose.Project
	Options  deploy.Options
	Deployer deploy.Deployer
}

// UpHooks adapt Up to a command. All fields are optional.
type UpHooks struct {
	// Edit may change the stack after it has passed the checks. If it leaves no service, nothing is deployed.
	Edit func(Deployment) error
	// Applying is called when the images are built, and the cluster begins to change.
	Applying func()
	// NoProgress hides the progress of tasks, and NoEndpoints the final list of ports and routes.
	NoProgress, NoEndpoints bool
	// NoRelease keeps mistakes in the files out of the stack's history, for a command that no rollback would follow.
	NoRelease bool
	// OneOff is as in deploy.Options. KeepBuilds is called after Edit, and returns the value for deploy.BuildOptions.Keep.
	OneOff     bool
	KeepBuilds func() []string
	// IsPartial is set if Edit may leave out services. DeploysNothing is set if it leaves out all of them.
	IsPartial, DeploysNothing bool
	// StopsLater is set if the command ends an interrupted deployment itself. StartsStopped is set if the user expects that
	// stopped services start. Each hides the message about that.
	StopsLater, StartsStopped bool

	// outcome receives the result for --format.
	outcome *outcome
}

func runUp(ctx context.Context, cli *command.CLI, in command.Input) error {
	if HasGitFlag(in) {
		return UpFromGit(ctx, cli, in)
	}
	return withOutcome(ctx, cli, in, func(o *outcome) error { return Up(ctx, cli, in, UpHooks{outcome: o}) })
}

// Up builds and deploys a project, and waits until it runs. The arguments name services.
func Up(ctx context.Context, cli *command.CLI, in command.Input, hooks UpHooks) error {
	if err := checkUpFlags(in, hooks); err != nil {
		return err
	}
	files, err := findProject(ctx, cli, in, true)
	if files == nil || files.input.Discovery.Name == "" {
		return err
	}
	project := files.input.Discovery
	claim := claimOf(project, in)
	result := cmp.Or(hooks.outcome, &outcome{})
	result.Stack = claim.stack
	files.input.Selection = selectionOf(in)
	files.ahead = newReadAhead(ctx, cli, claim.stack, in.Bool("dry-run"))
	files.checksEnvironment = files.checksEnvironment && !hooks.DeploysNothing // A refusal would hide edited files from a restart.
	var stack *compose.Stack
	var options deploy.Options
	if err == nil {
		options, err = upOptions(files, in)
	}
	if err == nil {
		stack, err = files.load(ctx, claim.stack)
	}
	loadFailure := func(err error) error {
		if hooks.NoRelease {
			return err
		}
		return reportUpFailure(ctx, cli, in, claim, err)
	}
	if err != nil {
		return loadFailure(err)
	}
	if _, err := files.ahead.origin(); err != nil { // A node that has answered is a manager.
		if err := requireManager(ctx, cli); err != nil {
			return err
		}
	}
	switch {
	case claim.namedByFile && in.Bool("dry-run"):
		claim.confirm = func(q api.Question) error { return cli.WarnOnce(ctx, []api.Question{q}) }
	case claim.namedByFile && files.confirm != nil:
		claim.confirm = func(q api.Question) error { return files.confirm([]api.Question{q}) }
	}
	if err := claim.checkOrigin(ctx, cli, files.ahead.origin); err != nil {
		return err // The refusal is not recorded, because the stack's history belongs to the other project.
	}
	if !in.Bool("dry-run") && !hooks.DeploysNothing { // This cannot wait for Deploy, because Edit may already change something.
		if err := files.ahead.prior().CheckProtection(ctx, stack, options); err != nil {
			return loadFailure(err)
		}
	}
	options.OneOff, options.MayDeployNothing = hooks.OneOff, hooks.IsPartial
	if needsTurn(ctx, cli, in, stack, hooks) {
		certain := stack
		if hooks.IsPartial {
			certain = &compose.Stack{Name: stack.Name, Origin: stack.Origin} // Edit may leave out any service.
		}
		waiting := newPrinter(cli, in)
		turn, err := waiting.deployer().AwaitTurn(ctx, certain, options)
		if err != nil {
			return waiting.result(err)
		}
		options.Number = turn.Number
		defer waiting.deployer().KeepAlive(ctx, stack.Name, turn.Number)()
		if turn.HasWaited { // The other deployment may have changed the cluster's variables.
			project.ForgetCluster()
			files.ahead = newReadAhead(ctx, cli, claim.stack, in.Bool("dry-run"))
			if stack, err = files.load(ctx, claim.stack); err != nil {
				return loadFailure(err)
			}
		}
	}
	stack.Origin = claim.origin // An OCI artifact needs one, too, or the next "shoal up" would refuse its stack.
	if err := forceRecreate(ctx, cli, in, stack); err != nil {
		return loadFailure(err)
	}
	options.Prior = files.ahead.prior()
	options.RegistryAuth = projectRegistryAuth(files, in, stack)
	options.RenewAnonymousVolumes = servicesToRenew(in, stack)
	out := &printer{
		cli: cli, quiet: in.Bool("quiet"), detach: hooks.NoProgress, ask: cli.Asker(in), applying: hooks.Applying,
		yes: in.Bool("yes"), outcome: result,
	}
	out.hidesDetached, options.NoStartWarning = hooks.StopsLater, hooks.StartsStopped
	prepared, err := usePrepared(ctx, cli, in, stack)
	if err == nil && hooks.Edit != nil {
		err = hooks.Edit(Deployment{Stack: stack, Outline: files.outline, Project: files.project, Options: options, Deployer: out.deployer()})
	}
	if err != nil || len(stack.Services) == 0 {
		return err
	}
	if hooks.KeepBuilds != nil {
		options.Build.Keep = hooks.KeepBuilds()
	}
	if in.Bool("dry-run") {
		return showPlan(ctx, cli, in, stack, options, upPlanPage)
	}
	out.useScreen(in, stack.Name)
	out.announce(stack, project.Files)
	out.isOnNode = func() bool { return options.Preview == nil && cli.LocalNode(ctx) != "" }
	if err := out.finish(ctx, out.deployer().Deploy(ctx, stack, options)); err != nil {
		return err
	}
	prepared.deployed(cli, in, stack)
	if out.quiet || hooks.NoEndpoints || ctx.Err() != nil {
		return nil
	}
	return printEndpoints(ctx, cli, stack.Name, out.stackState())
}

// needsTurn reports whether a command deploys a part of a project, and so must wait for earlier deployments.
func needsTurn(ctx context.Context, cli *command.CLI, in command.Input, stack *compose.Stack, hooks UpHooks) bool {
	if hooks.OneOff && in.Bool("no-deps") && len(stack.Services) == 1 {
		// A one-off command does not deploy its own service if that exists. The next request reports an error that lasts.
		services, _ := stackServices(ctx, cli, stack.Name)
		return !slices.ContainsFunc(services, func(s swarm.Service) bool { return stack.Has(s.Spec.Name) && !api.IsOnlyForRun(s.Spec.Labels) })
	}
	return (stack.IsPartial || hooks.IsPartial) && !hooks.DeploysNothing && !in.Bool("dry-run")
}

// reportUpFailure records in the stack's history that "shoal up" has failed before it changed anything, so that
// "shoal up || shoal stack rollback" does not undo the previous release. It leaves the history of other projects alone.
func reportUpFailure(ctx context.Context, cli *command.CLI, in command.Input, claim projectClaim, err error) error {
	if in.Bool("dry-run") || !claim.ownsByName(ctx, cli) && !claim.isRecorded(ctx, cli) {
		return err
	}
	return deploy.Deployer{Cluster: cli.Cluster()}.RecordRefusal(ctx, claim.stack, claim.origin, err)
}

// upOptions converts the flags of "shoal up" to deployment options.
func upOptions(files *stackFiles, in command.Input) (options deploy.Options, err error) {
	project := files.input.Discovery
	options = deploy.Options{
		Prune:        in.Bool("remove-orphans") || in.Bool("prune"),
		ResolveImage: resolveModeOf(in.Text("pull")),
		RetryImages:  in.Bool("retry-images"),
		// A stack that comes from an OCI artifact could name any of the user's directories as its build context.
		Build:     deploy.BuildOptions{ReadFiles: files.source == "", All: true, Never: in.Bool("no-build"), NoCache: in.Bool("no-cache")},
		Timeout:   waitTimeout(in),
		Decrypted: files.cli.Decrypted,
	}
	// A name in a file or in the environment applies to every command, so it does not show what the user means.
	options.NamesStack = in.Changed("project-name")
	// Named services may share their files with others, whose tasks must stay.
	options.SendsExactFiles = in.Bool("force-recreate") && len(in.Args) == 0
	options.KeepImagesAfterDown = true
	options.OnlyNewWarnings = true
	options.WarnOfOrphans = true
	options.Build.Always = in.Bool("build")
	options.Build.OnlyWithSource = !in.Bool("build")
	options.Build.From, options.Build.AcceptsDifferences = in.Text("images-from"), in.Bool("yes")
	if options.ResolveImage == planner.ResolveAlways {
		options.RequireRegistry = true
		options.Build.Pull = true
	}
	if in.Changed("if-index") {
		options.IfIndex = new(flags.Get[uint64](in.Set, "if-index"))
	}
	if !in.AnyChanged("remove-orphans", "prune") {
		if options.Prune, err = project.Switch("COMPOSE_REMOVE_ORPHANS"); err != nil {
			return options, err
		}
	}
	if options.IgnoreOrphans, err = project.Switch("COMPOSE_IGNORE_ORPHANS"); err != nil {
		return options, err
	}
	options.RestorePoints = flags.Get[api.PointPolicy](in.Set, "restore-point")
	options.Allow = allowancesOf(in)
	options.Preview, err = previewOf(in, project.Name)
	return options, err
}

// servicesToRenew returns the keys of the services that get new anonymous volumes. The dependencies of named services keep
// theirs, because they are often databases.
func servicesToRenew(in command.Input, stack *compose.Stack) (keys []string) {
	for _, s := range stack.Services {
		if in.Bool("renew-anon-volumes") && isTarget(in, stack, s) {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

// isTarget reports whether a command is about a service, which is then more than a dependency.
func isTarget(in command.Input, stack *compose.Stack, s compose.Service) bool {
	return len(in.Args) == 0 || slices.ContainsFunc(in.Args, func(arg string) bool { return stack.KeyOf(arg) == s.Key })
}

// forceRecreate applies --force-recreate to the services that exist.
func forceRecreate(ctx context.Context, cli *command.CLI, in command.Input, stack *compose.Stack) error {
	if !in.Bool("force-recreate") {
		return nil
	}
	running, err := stackServices(ctx, cli, stack.Name)
	for _, had := range running {
		for i, s := range stack.Services {
			if s.Spec.Name == had.Spec.Name && isTarget(in, stack, s) {
				stack.Services[i].Spec.TaskTemplate.ForceUpdate = had.Spec.TaskTemplate.ForceUpdate + 1
			}
		}
	}
	return err
}
