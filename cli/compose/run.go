package compose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

func runCommand() command.Spec {
	shared := pick([]string{
		"build", "no-deps", "pull", "quiet", "quiet-build", "quiet-pull", "remove-orphans", "restore-point", "yes", "allow-secret-commands",
	})
	return command.Spec{
		Name: "run", Args: "SERVICE [COMMAND] [ARG...]", Usage: "Start the dependencies of a service, and run a one-off command in a new container",
		Arity: command.AtLeastOne, Verbatim: true, Run: runOneOff,
		Flags: withRefusedFlags("run", processFlags(append(shared,
			flags.Bool("detach", "d", "Run the container in the background, and print its name"),
			flags.List("publish", "p", "Publish a port on the container's node: [[IP:]PUBLISHED:]TARGET[/PROTOCOL]"),
			flags.List("volume", "v", "Mount a volume, or a path of the node: [SOURCE:]TARGET[:ro]"),
			flags.Text("entrypoint", "", "Override the entrypoint of the service and its image"),
			flags.List("env-from-file", "", "Read environment variables from a file"),
			flags.Bool("rm", "", "Remove the container when it exits (this always happens, even without the flag)"),
			ignoredValue("name", ""), ignoredValue("label", "l"),
		)...)...),
		Examples: []command.Example{example("Migrate a database with the current files and image", "run --rm web ./manage.py migrate")},
	}
}

func runOneOff(ctx context.Context, cli *command.CLI, in command.Input) error {
	options, err := runOptions(cli, in)
	if err != nil {
		return err
	}
	if in.AnyChanged("name", "label") {
		cli.Warnf("--name and --label are ignored: the cluster names and labels the container, and removes it when it exits")
	}
	restore := showProgress(cli, in)
	r, err := prepareOneOff(ctx, cli, in, options)
	restore()
	if err != nil {
		return asComposeError(ctx, err)
	}
	if r.wanted != nil {
		r.options = withChanges(r.options, r.deployed, *r.wanted)
	}
	return service.Run(ctx, cli, r.project.fullName(r.key), r.options)
}

// prepareOneOff builds the command's image, starts its dependencies, and saves the data. It begins again if a deployment comes
// in between, because it must not bring back the state that it has read before that deployment.
func prepareOneOff(ctx context.Context, cli *command.CLI, in command.Input, options api.RunOptions) (*oneOff, error) {
	for {
		r := &oneOff{key: in.Args[0], options: options, upRun: upRun{cli: cli, in: command.Input{Set: in.Without("detach"), Args: in.Args[:1]}}}
		err := r.deploy(ctx, stack.UpHooks{
			NoEndpoints: true,
			NoRelease:   true,
			OneOff:      true,
			Edit:        func(d stack.Deployment) error { return r.prepare(ctx, d) },
			KeepBuilds:  r.deployedServices,
		})
		if err == nil {
			return r, r.saveDataOrUndo(ctx)
		}
		if !r.wasOvertaken(ctx, err) {
			return nil, err
		}
	}
}

// wasOvertaken reports whether the preparation has only failed because of another deployment. A removal does not count.
func (r *oneOff) wasOvertaken(ctx context.Context, err error) bool {
	code := api.ReasonOf(err).Code
	return code == api.ReasonStackBusy || code == api.ReasonSuperseded && r.project.refresh(ctx) == nil && len(r.project.services) > 0
}

// deployedServices returns the names of the selected services that existed before the command.
func (r *oneOff) deployedServices() []string {
	return fullNames(filter(r.project.existing(r.selected), func(s *deployed) bool { return !s.isOnlyForRun() }))
}

func (r *oneOff) findKnownImages() {
	for _, last := range r.down {
		r.knownImages = append(r.knownImages, last.TaskTemplate.ContainerSpec.Image)
	}
	for _, s := range r.project.services {
		r.knownImages = append(r.knownImages, s.Spec.TaskTemplate.ContainerSpec.Image)
	}
}

// saveDataOrUndo takes the command's image out of the project again if the data cannot be saved. The next try would otherwise
// find the image, and run the command without a restore point.
func (r *oneOff) saveDataOrUndo(ctx context.Context) error {
	err := r.saveData(ctx)
	if err != nil && r.isDeployedForRun {
		return errors.Join(err, r.undoService(context.WithoutCancel(ctx)))
	}
	return err
}

func (r *oneOff) undoService(ctx context.Context) error {
	docker, err := r.cli.API()
	if err != nil {
		return err
	}
	name := r.project.fullName(r.key)
	if r.earlierImage == "" {
		return docker.ServiceRemove(ctx, name)
	}
	// Earlier commands may still run in the service.
	s, _, err := docker.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	if err != nil {
		return err
	}
	s.Spec.TaskTemplate.ContainerSpec.Image = r.earlierImage
	_, err = docker.ServiceUpdate(ctx, s.ID, s.Version, s.Spec, swarm.ServiceUpdateOptions{})
	return err
}

// saveData makes a restore point if no service has had the command's image before.
func (r *oneOff) saveData(ctx context.Context) error {
	if len(r.knownImages) == 0 || r.wanted != nil && slices.Contains(r.knownImages, r.wanted.Image) {
		return ctx.Err()
	}
	if err := r.project.refresh(ctx); err != nil {
		return err
	}
	specs := slices.Clone(r.fileSpecs)
	container := r.wanted
	for _, s := range r.project.services {
		if !slices.ContainsFunc(r.fileSpecs, func(inFiles swarm.ServiceSpec) bool { return inFiles.Name == s.Spec.Name }) {
			specs = append(specs, s.Spec)
		}
		if container == nil && s.Spec.Name == r.project.fullName(r.key) {
			container = s.Spec.TaskTemplate.ContainerSpec
		}
	}
	if container == nil || slices.Contains(r.knownImages, container.Image) {
		return ctx.Err()
	}
	return r.deployer.SaveBeforeCommand(ctx, r.project.Stack, specs, flags.Get[api.PointPolicy](r.in.Set, "restore-point"))
}

func runOptions(cli *command.CLI, in command.Input) (api.RunOptions, error) {
	options := api.RunOptions{Cmd: commandOf(in), User: in.Text("user"), Dir: in.Text("workdir"), Stdin: passesInput(in), TTY: wantsTTY(cli, in)}
	if in.Bool("detach") {
		options.Detach, options.Stdin, options.TTY = true, false, false
	}
	for _, text := range in.List("publish") {
		if err := addPorts(&options, text); err != nil {
			return options, fmt.Errorf("--publish %q: %w", text, err)
		}
	}
	for _, path := range in.List("env-from-file") {
		env, err := spec.ReadEnvFile(path)
		if err != nil {
			return options, fmt.Errorf("--env-from-file: %w", err)
		}
		options.Env = overrideEnv(options.Env, env)
	}
	env, err := variables(in, "env")
	options.Env = overrideEnv(options.Env, env)
	compose.EscapeTemplates(options.Env)
	if err != nil || !in.Changed("entrypoint") {
		return options, err
	}
	var words []string
	if text := in.Text("entrypoint"); text != "" {
		if words, err = api.Words(text); err != nil {
			return options, fmt.Errorf("--entrypoint %q: %w", text, err)
		}
	}
	return withEntrypoint(options, words), nil
}

// withEntrypoint replaces the entrypoint and the command of the service. The API takes only the first word as the entrypoint.
func withEntrypoint(options api.RunOptions, words []string) api.RunOptions {
	options.Entrypoint = new("")
	if len(words) > 0 {
		options.Entrypoint, options.Cmd = &words[0], slices.Concat(words[1:], options.Cmd)
	}
	return options
}

func variableName(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	return name
}

func overrideEnv(env, overrides []string) []string {
	for _, pair := range overrides {
		env = append(filter(env, func(old string) bool { return variableName(old) != variableName(pair) }), pair)
	}
	return env
}

// oneOff prepares the cluster for "compose run". The cluster runs a one-off command with the spec of a service, so a
// service that does not exist is created stopped. An existing service must not change: it may be serving the old
// release, while the command migrates the data for the new one.
type oneOff struct {
	upRun
	key      string
	options  api.RunOptions
	deployer deploy.Deployer
	// isDeployedForRun is set if the service exists only for one-off commands. earlierImage is its image before this command, if any.
	isDeployedForRun bool
	earlierImage     string
	// knownImages has the images of the services before the command, including the services that are down.
	knownImages []string
	// fileSpecs has the selected services as the Compose files describe them. Their labels apply to the restore point.
	fileSpecs []swarm.ServiceSpec
	// For an existing service, deployed is its container, and wanted is the container that the Compose files describe now.
	deployed swarm.ContainerSpec
	wanted   *swarm.ContainerSpec
}

func (r *oneOff) prepare(ctx context.Context, d stack.Deployment) error {
	r.deployer = d.Deployer
	for _, s := range d.Stack.Services {
		r.fileSpecs = append(r.fileSpecs, s.Spec)
	}
	r.findKnownImages()
	if err := r.completeOptions(ctx, d); err != nil {
		return err
	}
	isTarget := func(s compose.Service) bool { return s.Spec.Name == r.project.fullName(r.key) }
	target := &d.Stack.Services[slices.IndexFunc(d.Stack.Services, isTarget)]
	had := r.before(*target)
	if had == nil {
		r.isDeployedForRun = true
		if earlier := r.project.find(r.key); earlier != nil {
			r.earlierImage = earlier.Spec.TaskTemplate.ContainerSpec.Image
		}
		markStopped(target)
		target.Spec.Labels[api.OnlyForRunLabel] = "true"
		releasePorts(&target.Spec)
		planner.MarkStoppedByFile(d.Stack)
		r.leaveFiles(d.Stack, nil)
		return nil
	}
	if err := r.compare(ctx, d, had, isTarget); err != nil {
		return err
	}
	own := filesOf(target.Spec)
	d.Stack.Unselect(isTarget)
	r.leaveFiles(d.Stack, own)
	return nil
}

// leaveFiles takes the given secrets and configs out of a deployment, and those of the other existing services, unless a
// service of the deployment uses them. A new version would replace tasks that the command must not change.
func (r *oneOff) leaveFiles(toDeploy *compose.Stack, left []string) {
	for _, s := range r.project.services {
		if toDeploy.Has(s.Spec.Name) || s.Spec.TaskTemplate.ContainerSpec == nil {
			continue
		}
		left = append(left, filesOf(s.Spec)...)
	}
	for _, s := range toDeploy.Services {
		left = filter(left, func(name string) bool { return !slices.Contains(filesOf(s.Spec), name) })
	}
	toDeploy.Secrets = filter(toDeploy.Secrets, func(o swarm.SecretSpec) bool { return !slices.Contains(left, "secret "+o.Name) })
	toDeploy.Configs = filter(toDeploy.Configs, func(o swarm.ConfigSpec) bool { return !slices.Contains(left, "config "+o.Name) })
}

// filesOf returns the secrets and configs of a service, such as "secret shop_key". Project files are secrets, too.
func filesOf(spec swarm.ServiceSpec) (names []string) {
	for _, s := range spec.TaskTemplate.ContainerSpec.Secrets {
		names = append(names, "secret "+s.SecretName)
	}
	for _, c := range spec.TaskTemplate.ContainerSpec.Configs {
		names = append(names, "config "+c.ConfigName)
	}
	return names
}

// compare builds the service's image, and finds out how the service differs from the Compose files.
func (r *oneOff) compare(ctx context.Context, d stack.Deployment, had *deployed, isTarget func(compose.Service) bool) error {
	d.Options.Build.Keep = filter(r.deployedServices(), func(name string) bool { return name != had.Spec.Name })
	d.Deployer.OnEvent = func(e events.Event) {
		if _, isOutdated := e.(deploy.BuildOutdated); !isOutdated { // The deployment of the dependencies reports that.
			r.deployer.OnEvent(e)
		}
	}
	built, err := d.Deployer.Build(ctx, d.Stack, d.Options)
	if err != nil {
		return err
	}
	built.Unselect(func(s compose.Service) bool { return !isTarget(s) })
	plan, err := deploy.Deployer{Cluster: d.Deployer.Cluster}.Plan(ctx, built, d.Options)
	if err != nil {
		return err
	}
	r.deployed = *had.Spec.TaskTemplate.ContainerSpec
	for _, step := range plan.Steps {
		if step.Spec != nil && step.Name == had.Spec.Name {
			r.wanted = step.Spec.TaskTemplate.ContainerSpec
		}
	}
	var fields []string
	for _, c := range plan.Changes {
		for _, change := range c.Fields {
			if c.Name == had.Spec.Name && isFixedInRun(change.Field) && !slices.Contains(fields, change.Field) {
				fields = append(fields, change.Field)
			}
		}
	}
	if edited := editedFiles(plan, had.Spec); len(edited) > 0 {
		return fmt.Errorf(`the command was not run, because it would not get the edits of %s: deploy them with "up -d %s", `+
			`or run the command with the deployed files, with "shoal run %s"`, strings.Join(edited, ", "), r.key, had.Spec.Name)
	}
	if len(fields) > 0 {
		r.cli.Warnf(`the command does not get these changes, because they are not deployed: %s; "up -d %s" deploys them`,
			strings.Join(fields, ", "), r.key)
	}
	return nil
}

// isFixedInRun reports whether a field of a service matters to a one-off command, but cannot differ from the service's.
func isFixedInRun(field string) bool {
	top, _, _ := strings.Cut(field, ".")
	return !slices.Contains([]string{
		"image", "build", "environment", "command", "entrypoint", "user", "working_dir", "tty", "stdin_open",
		"ports", "healthcheck", "labels", "logging", "restart", "deploy", "stop_grace_period",
	}, top)
}

// withChanges makes a one-off command of the deployed container run like the wanted one. The user's options take precedence.
func withChanges(options api.RunOptions, deployed, wanted swarm.ContainerSpec) api.RunOptions {
	if wanted.Image != deployed.Image {
		options.Image = wanted.Image
	}
	if options.User == "" {
		options.User = wanted.User
	}
	if options.Dir == "" {
		options.Dir = wanted.Dir
	}
	var changed []string
	for _, pair := range deployed.Env {
		if !slices.Contains(wanted.Env, pair) {
			changed = append(changed, variableName(pair)) // Engines remove a variable that has no value.
		}
	}
	changed = overrideEnv(changed, filter(wanted.Env, func(pair string) bool { return !slices.Contains(deployed.Env, pair) }))
	options.Env = overrideEnv(changed, options.Env)
	if options.Entrypoint != nil {
		return options
	}
	if len(options.Cmd) == 0 {
		options.Cmd = wanted.Args
	}
	if len(wanted.Command) > 0 && !slices.Equal(wanted.Command, deployed.Command) {
		return withEntrypoint(options, wanted.Command)
	}
	return options
}
