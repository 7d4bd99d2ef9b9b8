package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// folderStack is the implicit stack file for a folder that is deployed with "shoal deploy". A new version
// replaces the old version only once it is running. The exception is a service with a volume that allows only
// one writer: the cluster then stops the old task first.
const folderStack = `services:
  web:
    build: .
    deploy:
      labels: {` + decide.FolderLabel + `: "true"}
      update_config: {order: start-first, failure_action: rollback}
      rollback_config: {order: start-first}
`

// FolderCommand returns the "shoal deploy" command.
func FolderCommand() command.Spec {
	return command.Spec{
		Name: "deploy", Args: "DIR", Usage: "Build an image on a node from a folder with a Dockerfile, and run it as a service",
		Arity: command.One, Run: runFolder,
		Flags: append(slices.Concat(rebuildFlags(), spec.LabelFlags()),
			flags.Many("build-arg", "", "list", "Set build-time variables", spec.ParseEnv),
			flags.Bool("detach", "d", "Exit after the build instead of waiting for the service to converge"),
			flags.Many("env", "e", "list", "Set environment variables", spec.ParseEnv),
			flags.Text("file", "f", "Name of the Dockerfile").WithDefault(`"DIR/Dockerfile"`),
			flags.Text("name", "", "Name of the stack; its service is named NAME_web").WithDefault("the folder's name"),
			flags.Many("platform", "", "list", "Build only for these platforms instead of the platforms of all nodes", platformList),
			flags.Many("publish", "p", "port", "Publish a port as a node port", spec.ParsePorts),
			flags.Bool("quiet", "q", "Suppress progress output"),
			flags.Uint("replicas", "Number of tasks"),
			flags.Many("secret", "", "list", "Secret for the build: id=NAME,src=FILE or id=NAME,env=VARIABLE", parseBuildSecret),
			flags.Text("target", "", "Set the target build stage to build"),
			flags.Duration("timeout", "Stop waiting for the service after this time, with exit code 4").WithDefault("none"),
			flags.Bool("with-registry-auth", "", "Send registry authentication details for base images"),
			command.YesFlag(),
		),
		Examples: folderExamples,
	}
}

func platformList(text string) ([]string, error) {
	list := strings.Split(text, ",")
	for _, platform := range list {
		if err := compose.CheckPlatform(platform); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// buildSecret is a parsed value of --secret, in the same syntax as in "docker build".
type buildSecret struct{ id, file, variable string }

func parseBuildSecret(text string) (s buildSecret, err error) {
	for field := range strings.SplitSeq(text, ",") {
		switch key, value, _ := strings.Cut(field, "="); key {
		case "id":
			s.id = value
		case "src", "source":
			s.file = value
		case "env":
			s.variable = value
		default:
			return s, fmt.Errorf("unknown field %q: use id=NAME,src=FILE or id=NAME,env=VARIABLE", key)
		}
	}
	if s.id == "" || s.file != "" && s.variable != "" {
		return s, errors.New("must be id=NAME,src=FILE or id=NAME,env=VARIABLE")
	}
	return s, nil
}

func (s buildSecret) read() ([]byte, error) {
	if s.file != "" {
		return deploy.ReadBuildInput(s.file)
	}
	name := cmp.Or(s.variable, s.id)
	value, ok := os.LookupEnv(name)
	if !ok {
		return nil, fmt.Errorf("the variable %s is not set", name)
	}
	return []byte(value), nil
}

func runFolder(ctx context.Context, cli *command.CLI, in command.Input) error {
	dir, err := filepath.Abs(in.Args[0])
	if err != nil {
		return err
	}
	name, err := folderName(dir, in.Text("name"))
	if err != nil {
		return err
	}
	build, err := folderBuild(dir, in)
	if err != nil {
		return reportEarlyFailure(ctx, cli, name, err)
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	built, err := loadFolder(ctx, cli, in, name, dir)
	if err != nil {
		return reportEarlyFailure(ctx, cli, name, err)
	}
	claim := projectClaim{stack: name, origin: built.Origin, flag: "--name", named: in.Text("name") != "", adoptsUnknown: true}
	claim.confirm = func(q api.Question) error { return cli.AskOrWarn(ctx, in, []api.Question{q}) }
	if err := claim.check(ctx, cli); err != nil {
		return err // The refusal is not recorded, because the stack's history belongs to the other project.
	}
	built.Services[0].Build = build
	out, options := newPrinter(cli, in), optionsOf(cli, in)
	options.Build.ReadFiles = true
	options.NamesStack = claim.named
	options.Prior = out.deployer().ReadPrior(ctx, name, options)
	if err := options.Prior.CheckProtection(ctx, built, options); err != nil {
		return reportEarlyFailure(ctx, cli, name, err)
	}
	options.Number = out.deployer().Announce(ctx, name)
	defer out.deployer().KeepAlive(ctx, name, options.Number)()
	if built, err = out.deployer().Build(ctx, built, options); err != nil {
		return reportEarlyFailure(ctx, cli, name, err)
	}
	// Load the service again. A build takes a long time, and changes that other users made during the build
	// must be kept.
	stack, err := loadFolder(ctx, cli, in, name, dir)
	if err != nil {
		return reportEarlyFailure(ctx, cli, name, err)
	}
	deploy.CopyBuiltImage(&stack.Services[0].Spec, built.Services[0].Spec)
	return out.result(out.deployer().Deploy(ctx, stack, options))
}

// loadFolder returns the stack for a deployed folder. The stack contains the service's current spec with the
// flags applied, and has no build section.
func loadFolder(ctx context.Context, cli *command.CLI, in command.Input, name, dir string) (*compose.Stack, error) {
	project, err := compose.Load(ctx, compose.Input{Name: name, Files: []string{"-"}, Stdin: strings.NewReader(folderStack), Dir: dir})
	if err != nil {
		return nil, err
	}
	loaded, err := project.Stack(name)
	if err != nil {
		return nil, err
	}
	web := &loaded.Services[0]
	web.Build = nil
	if err := reuseFolderServiceSpec(ctx, cli, name, &web.Spec); err != nil {
		return nil, err
	}
	// Return a new Stack without line positions, because they would refer to an implicit stack file that the
	// user has never seen.
	stack := &compose.Stack{Name: name, Networks: loaded.Networks, Services: loaded.Services, Origin: deploy.OriginOf(dir)}
	stack.Checkout = deploy.CheckoutOf(ctx, dir)
	return stack, applyFolderFlags(&web.Spec, in)
}

// folderName returns the stack's name: the name given with --name, or else the folder's name with invalid
// characters replaced.
func folderName(dir, given string) (string, error) {
	other := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
	}
	name := strings.Trim(strings.Join(strings.FieldsFunc(cmp.Or(given, strings.ToLower(filepath.Base(dir))), other), "-"), "-_")
	switch {
	case given != "" && name != given:
		return "", fmt.Errorf("--name %q: a name may only contain letters and digits, with - and _ between them", given)
	case name == "":
		return "", fmt.Errorf("cannot derive a stack name from %s: choose a name with --name", dir)
	}
	return name, nil
}

func folderBuild(dir string, in command.Input) (*compose.Build, error) {
	b := &compose.Build{
		Context: dir, File: cmp.Or(in.Text("file"), filepath.Join(dir, "Dockerfile")), Secrets: map[string]secret.Bytes{},
		Platforms:    slices.Concat(flags.Get[[][]string](in.Set, "platform")...),
		BuildOptions: api.BuildOptions{Target: in.Text("target"), Args: map[string]string{}},
	}
	if info, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("folder %s does not exist", dir)
	} else if !info.IsDir() {
		return nil, fmt.Errorf("%s is not a folder; to deploy a stack file, use \"shoal stack deploy -c FILE NAME\"", dir)
	}
	if _, err := os.Stat(b.File); err != nil {
		return nil, fmt.Errorf("%s does not exist: create it, or specify another Dockerfile with --file", b.File)
	}
	for _, arg := range in.List("build-arg") {
		// A build argument without "=" was not found in the environment either, so it is skipped.
		if name, value, ok := strings.Cut(arg, "="); ok {
			b.Args[name] = value
		}
	}
	for _, s := range flags.Get[[]buildSecret](in.Set, "secret") {
		data, err := s.read()
		if err != nil {
			return nil, fmt.Errorf("--secret %s: %w", s.id, err)
		}
		b.Secrets[s.id] = secret.NewBytes(data)
	}
	return b, nil
}

// reuseFolderServiceSpec replaces a new service spec with the service's current spec, if the service already exists.
// A folder deployment has no stack file that defines the service, so the settings from earlier commands are
// kept.
func reuseFolderServiceSpec(ctx context.Context, cli *command.CLI, stack string, web *swarm.ServiceSpec) error {
	services, err := cli.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: observe.StackFilter(stack)})
	if err != nil || len(services) == 0 {
		return err
	}
	i := slices.IndexFunc(services, func(s swarm.Service) bool { return s.Spec.Name == web.Name })
	if i < 0 || services[i].Spec.Labels[decide.FolderLabel] == "" || services[i].Spec.TaskTemplate.ContainerSpec == nil {
		return fmt.Errorf("stack %s was deployed from a file: use \"shoal stack deploy\" for it, or choose another name with --name", stack)
	}
	*web = services[i].Spec
	task := &web.TaskTemplate
	task.Placement = cmp.Or(task.Placement, &swarm.Placement{})
	task.ContainerSpec.Privileges = cmp.Or(task.ContainerSpec.Privileges, &swarm.Privileges{})
	web.EndpointSpec = cmp.Or(web.EndpointSpec, &swarm.EndpointSpec{})
	return nil
}

func applyFolderFlags(web *swarm.ServiceSpec, in command.Input) error {
	if err := spec.ApplyLabelFlags(in.Set, web); err != nil {
		return err
	}
	box := web.TaskTemplate.ContainerSpec
	for _, pair := range in.List("env") {
		name, _, _ := strings.Cut(pair, "=")
		if i := slices.IndexFunc(box.Env, func(had string) bool { return had == name || strings.HasPrefix(had, name+"=") }); i >= 0 {
			box.Env[i] = pair
		} else {
			box.Env = append(box.Env, pair)
		}
	}
	if in.Changed("publish") {
		web.EndpointSpec.Ports = slices.Concat(flags.Get[[][]swarm.PortConfig](in.Set, "publish")...)
	}
	if in.Changed("replicas") {
		return manage.SetReplicas(&web.Mode, flags.Get[uint64](in.Set, "replicas"))
	}
	return nil
}
