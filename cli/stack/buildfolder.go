package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/cli/spec"
	"shoal/internal/api"
)

// folderLabel marks the service of a stack that has no file.
const folderLabel = "com.shoal.build.folder"

// folderStack is the file that such a stack would have. A new version takes over only once it runs,
// unless the service has a volume that allows one writer: the cluster then stops the old task first.
const folderStack = `services:
  web:
    build: .
    deploy:
      labels: {` + folderLabel + `: "true"}
      update_config: {order: start-first, failure_action: rollback}
      rollback_config: {order: start-first}
`

// FolderCommand is "shoal deploy".
func FolderCommand() command.Spec {
	return command.Spec{
		Name: "deploy", Args: "DIR", Usage: "Build a folder with a Dockerfile on a node, and run it as a service",
		Arity: command.One, Run: runFolder,
		Flags: append(rebuildFlags(),
			flags.Many("build-arg", "", "list", "Set build-time variables", spec.ParseEnv),
			flags.Bool("detach", "d", "Exit after the build instead of waiting for the service to converge"),
			flags.Many("env", "e", "list", "Set environment variables", spec.ParseEnv),
			flags.Text("file", "f", "Name of the Dockerfile").WithDefault(`"DIR/Dockerfile"`),
			flags.Text("http", "", "Serve it at these hosts, such as app.example.com: the label "+api.HTTPLabel),
			flags.Text("name", "", "Name of the stack; its service is NAME_web").WithDefault("the folder's"),
			flags.Many("platform", "", "list", "Build only for these platforms, not for those of all nodes", platformList),
			flags.Var("port", "", "port", "Port for HTTP requests, unless the image exposes exactly one", portNumber),
			flags.Many("publish", "p", "port", "Publish a port as a node port", spec.ParsePorts),
			flags.Bool("quiet", "q", "Suppress progress output"),
			flags.Uint("replicas", "Number of tasks"),
			flags.Many("secret", "", "list", "Secret for the build: id=NAME,src=FILE or id=NAME,env=VARIABLE", parseBuildSecret),
			flags.Text("target", "", "Set the target build stage to build"),
			flags.Duration("timeout", "Stop waiting for the service after this time, with exit code 4").WithDefault("none"),
			flags.Bool("with-registry-auth", "", "Send registry authentication details for base images"),
		),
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

func portNumber(text string) (string, error) {
	if n, err := strconv.ParseUint(text, 10, 16); err != nil || n == 0 {
		return "", errors.New("must be a number from 1 to 65535")
	}
	return text, nil
}

// buildSecret is a value of --secret, as docker build has it.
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
			return s, fmt.Errorf("there is no field %q: write id=NAME,src=FILE or id=NAME,env=VARIABLE", key)
		}
	}
	if s.id == "" || s.file != "" && s.variable != "" {
		return s, errors.New("must be id=NAME,src=FILE or id=NAME,env=VARIABLE")
	}
	return s, nil
}

func (s buildSecret) read() ([]byte, error) {
	if s.file != "" {
		return readBuildInput(s.file)
	}
	name := cmp.Or(s.variable, s.id)
	value, ok := os.LookupEnv(name)
	if !ok {
		return nil, fmt.Errorf("the variable %s is not set", name)
	}
	return []byte(value), nil
}

func runFolder(ctx context.Context, cli *command.CLI, in command.Input) error {
	if cli.Visitor != nil {
		return errors.New("there are no folders to deploy from here")
	}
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
		return notBegun(ctx, cli, name, err)
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	built, err := loadFolder(ctx, cli, in, name, dir)
	if err != nil {
		return notBegun(ctx, cli, name, err)
	}
	built.Services[0].Build = build
	if err := newDeployment(cli, built, in).build(ctx, in); err != nil {
		return notBegun(ctx, cli, name, err)
	}
	// A build takes long, and what others have set meanwhile stays, too.
	stack, err := loadFolder(ctx, cli, in, name, dir)
	if err != nil {
		return notBegun(ctx, cli, name, err)
	}
	from := built.Services[0].Spec
	setBuilt(&stack.Services[0].Spec, from.TaskTemplate.ContainerSpec.Image, from.Labels[api.BuildInputsLabel], from.TaskTemplate.Placement.Platforms)
	return newDeployment(cli, stack, in).run(ctx, in)
}

// loadFolder returns the stack of a folder: its service as it is now, with the flags applied, and nothing to build.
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
	if err := continueFolder(ctx, cli, name, &web.Spec); err != nil {
		return nil, err
	}
	// Without the positions in a file that the user has never seen.
	return &compose.Stack{Name: name, Networks: loaded.Networks, Services: loaded.Services}, applyFolderFlags(&web.Spec, in)
}

// folderName returns the stack's name: the given one, or the folder's as far as names allow.
func folderName(dir, given string) (string, error) {
	other := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
	}
	name := strings.Trim(strings.Join(strings.FieldsFunc(cmp.Or(given, strings.ToLower(filepath.Base(dir))), other), "-"), "-_")
	switch {
	case given != "" && name != given:
		return "", fmt.Errorf("--name %q: a name has letters and digits, with - and _ between them", given)
	case name == "":
		return "", fmt.Errorf("%s gives no name for a stack: choose one with --name", dir)
	}
	return name, nil
}

func folderBuild(dir string, in command.Input) (*compose.Build, error) {
	b := &compose.Build{
		Context: dir, File: cmp.Or(in.Text("file"), filepath.Join(dir, "Dockerfile")), Secrets: map[string][]byte{},
		Platforms:    slices.Concat(flags.Get[[][]string](in.Set, "platform")...),
		BuildOptions: api.BuildOptions{Target: in.Text("target"), Args: map[string]string{}},
	}
	if info, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("there is no folder %s", dir)
	} else if !info.IsDir() {
		return nil, fmt.Errorf("%s is no folder; a stack file is deployed with \"shoal stack deploy -c FILE NAME\"", dir)
	}
	if _, err := os.Stat(b.File); err != nil {
		return nil, fmt.Errorf("there is no %s: write one, or name another with --file", b.File)
	}
	for _, arg := range in.List("build-arg") {
		if name, value, ok := strings.Cut(arg, "="); ok { // else it is not in the environment either
			b.Args[name] = value
		}
	}
	for _, s := range flags.Get[[]buildSecret](in.Set, "secret") {
		var err error
		if b.Secrets[s.id], err = s.read(); err != nil {
			return nil, fmt.Errorf("--secret %s: %w", s.id, err)
		}
	}
	return b, nil
}

// continueFolder replaces a new service's spec with the present one, if there is one: with no file to say
// otherwise, what earlier commands have set stays.
func continueFolder(ctx context.Context, cli *command.CLI, stack string, web *swarm.ServiceSpec) error {
	services, err := cli.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: ofStack(stack)})
	if err != nil || len(services) == 0 {
		return err
	}
	i := slices.IndexFunc(services, func(s swarm.Service) bool { return s.Spec.Name == web.Name })
	if i < 0 || services[i].Spec.Labels[folderLabel] == "" || services[i].Spec.TaskTemplate.ContainerSpec == nil {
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
	for flag, label := range map[string]string{"http": api.HTTPLabel, "port": api.HTTPLabel + ".port"} {
		if in.Changed(flag) {
			web.Labels[label] = in.Text(flag)
		}
	}
	if web.Labels[api.HTTPLabel] == "" {
		if in.Changed("port") {
			return errors.New("--port is where requests for --http go; --publish opens a port on the nodes")
		}
		delete(web.Labels, api.HTTPLabel)
		delete(web.Labels, api.HTTPLabel+".port")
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
		return spec.Scale(&web.Mode, flags.Get[uint64](in.Set, "replicas"))
	}
	return nil
}
