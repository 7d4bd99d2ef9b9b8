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

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// fileCommands returns the commands that work on stack files and do not need a cluster.
func fileCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "config", Args: "[oci://REFERENCE]", Usage: "Outputs the final config file, after doing merges and interpolations",
			Flags: configFlags(), Arity: command.Arity{Max: 1}, Run: hidingDecrypted(runConfig, always),
			Examples: configExamples,
		},
		{
			Name: "publish", Args: "REPOSITORY[:TAG]", Usage: "Publish a stack to a registry, as docker compose publish does",
			Flags: publishFlags(), Arity: command.One, Run: hidingDecrypted(runPublish, always),
			Examples: publishExamples,
		},
	}
}

// fileFlags returns the flags that select the Compose files and how to read them.
func fileFlags(more ...*flags.Flag) flags.Set {
	return append(flags.Set{
		flags.List("compose-file", "c", `Path to a Compose file, or "-" to read from stdin`),
		flags.Bool("compose", "", `Use the semantics of Docker Compose, as "shoal up" does, instead of those of Swarm`),
		decryptFlag(),
		flags.Many("env", "", "list", "Set a variable for the Compose file: NAME=VALUE", variable),
		flags.List("env-file", "", "Read variables for the Compose file from a file, in addition to the environment"),
		insecureFlag(),
		flags.List("profile", "", "Also deploy the services of this Compose profile"),
		flags.Many("set", "", "list", "Set a variable, and fail if the Compose file does not use it: "+
			"NAME=VALUE, or NAME to take the value from the environment", setting),
	}, more...)
}

func decryptFlag() *flags.Flag {
	return flags.Bool("decrypt", "", "Decrypt secret files and variable files that are encrypted with SOPS or age")
}

// semanticsOf returns the semantics that the --compose flag selects.
func semanticsOf(asCompose bool) compose.Semantics {
	if asCompose {
		return compose.ComposeSemantics
	}
	return compose.SwarmSemantics
}

func insecureFlag() *flags.Flag {
	return flags.Many("insecure-registry", "", "list", "Allow plain HTTP and unverified certificates for a registry that stores "+
		"stacks: HOST[:PORT]", func(host string) (string, error) {
		if host == "" || strings.Contains(host, "/") {
			return "", errors.New("must be HOST or HOST:PORT")
		}
		return host, nil
	})
}

func variable(text string) (string, error) {
	if name, _, ok := strings.Cut(text, "="); name == "" || !ok {
		return "", errors.New("must be NAME=VALUE")
	}
	return text, nil
}

func setting(text string) (string, error) {
	if text == "" || text[0] == '=' {
		return "", errors.New("must be NAME=VALUE or NAME")
	}
	return text, nil
}

// stackArgs and stackArity give the usage text and the allowed number of the command-line arguments that
// select a stack, which the function stackOf parses.
const stackArgs = "STACK | oci://REFERENCE [STACK]"

var stackArity = command.Arity{Min: 1, Max: 2}

// stackFiles holds the Compose files given to a command, with their variables.
type stackFiles struct {
	// onlyPlans is set for "stack plan", which is a dry run without that flag.
	onlyPlans bool

	// preview is set if the files are loaded for a preview environment. withheld is as in deploy.Deployer.PreviewInputs.
	preview  *deploy.Preview
	withheld []string

	cli   *command.CLI
	input compose.Input
	// source identifies the git commit or registry artifact that the Compose files came from. It is empty for
	// local files.
	source string
	// confirm gets the questions about values from the cluster. If it is nil, they become warnings.
	confirm func([]api.Question) error
	// checksEnvironment is set if a user deploys or plans the files. The flags of a git stack yield to its stored variables.
	checksEnvironment bool
	// ahead is set by "shoal up", which omits the warnings that the user has seen.
	ahead *readAhead
	// clusterErr is the reason why the cluster could not be asked for its values.
	clusterErr error
	// project and outline are set by load.
	project *compose.Project
	outline []compose.ServiceOutline
}

// stackOf returns the Compose files and the stack name that a command's arguments and flags specify.
func stackOf(ctx context.Context, cli *command.CLI, in command.Input) (files *stackFiles, name string, err error) {
	var artifact []string
	names := in.Args
	if isArtifact(names[0]) {
		artifact, names = names[:1], names[1:]
	}
	if len(names) > 1 {
		return nil, "", fmt.Errorf("%q and %q cannot both be the stack name: the arguments are %s; to specify a file, use -c", names[0], names[1], stackArgs)
	}
	if err := validStacks(names); err != nil {
		return nil, "", err
	}
	if files, err = openFiles(ctx, cli, in, artifact); err != nil {
		return nil, "", err
	}
	if len(names) == 1 {
		return files, names[0], nil
	}
	a := files.input.Artifacts[artifact[0]]
	if name, err = a.StackName(files.input.Env); err != nil {
		return nil, "", err
	}
	repository, _, _ := strings.Cut(path.Base(a.Name), "@")
	repository, _, _ = strings.Cut(repository, ":")
	name = cmp.Or(name, repository)
	if err := validStacks([]string{name}); err != nil {
		return nil, "", fmt.Errorf("%s: %w: specify a stack name as the argument after the oci:// reference", a.Name, err)
	}
	fmt.Fprintf(cli.Err, "Stack %s from %s\n", name, files.source)
	return files, name, nil
}

func isArtifact(file string) bool { return strings.HasPrefix(file, registry.Scheme) }

// openFiles collects the inputs that are needed to load a stack, and pulls OCI artifacts. The Compose files
// in the parameter named "first" are loaded first, so files given with --compose-file override them.
func openFiles(ctx context.Context, cli *command.CLI, in command.Input, first []string) (f *stackFiles, err error) {
	f = &stackFiles{cli: cli, input: compose.Input{
		Files: slices.Concat(first, namedFiles(in)), Stdin: cli.In, EnvFiles: in.List("env-file"), Profiles: in.List("profile"),
		Keys: keysFor(cli, in), Decrypted: cli.Decrypted, Verbatim: in.Bool("skip-interpolation"),
		Semantics: semanticsOf(in.Bool("compose")), RunSecretCommand: secretCommandRunner(ctx, cli, in),
	}}
	if f.input.Dir, err = os.Getwd(); err != nil {
		return nil, err
	}
	fromRegistry := slices.ContainsFunc(f.input.Files, isArtifact)
	// Other stacks get this variable with the rest of the environment.
	if profiles := os.Getenv("COMPOSE_PROFILES"); profiles != "" && fromRegistry {
		f.input.Profiles = append(f.input.Profiles, strings.Split(profiles, ",")...)
	}
	if err := f.setVariables(in, !fromRegistry); err != nil {
		return nil, err
	}
	return f, f.fetch(ctx, registry.Client{Insecure: in.List("insecure-registry")})
}

// namedFiles returns the Compose files that the flags name. A command has only one of the two flags.
func namedFiles(in command.Input) []string {
	return append(splitFiles(in.List("compose-file")), in.List("file")...)
}

func splitFiles(lists []string) (files []string) {
	for _, list := range lists { // Docker's flag allows comma-separated lists
		files = append(files, strings.Split(list, ",")...)
	}
	return files
}

// setVariables sets the variables for interpolation in Compose files. If inherit is false, the process's
// environment variables are available only when they are passed with --set.
func (f *stackFiles) setVariables(in command.Input, inherit bool) error {
	return f.setVariablesFrom(os.Environ(), in.List("env"), in.List("set"), inherit)
}

// setVariablesFrom sets the variables for interpolation in Compose files, from the given environment
// variables and the values of the --env and --set flags.
func (f *stackFiles) setVariablesFrom(environ, variables, settings []string, inherit bool) error {
	own, env := map[string]string{}, map[string]string{}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		if own[name] = value; inherit {
			env[name] = value
		} else {
			f.input.Withheld = append(f.input.Withheld, name)
		}
	}
	for _, pair := range variables {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	for _, pair := range settings {
		name, value, err := settingOf(pair, func(name string) (string, bool) { value, ok := own[name]; return value, ok })
		if err != nil {
			return err
		}
		env[name], f.input.Set = value, append(f.input.Set, name)
	}
	f.input.Env = env
	return nil
}

// settingOf parses a value of --set: NAME=VALUE, or only NAME, which takes the value from the given environment.
func settingOf(text string, environment func(string) (string, bool)) (name, value string, err error) {
	name, value, given := strings.Cut(text, "=")
	if !given {
		if value, given = environment(name); !given {
			err = fmt.Errorf("--set %s: the variable is not set in the environment: use %[1]s=VALUE", name)
		}
	}
	return name, value, err
}

func errNoArtifacts(file string) error {
	return fmt.Errorf("%s: stacks from registries cannot be used here: deploy the stack from the command line", file)
}

// fetch pulls the Compose files that are OCI artifacts (oci:// references) from their registries.
func (f *stackFiles) fetch(ctx context.Context, from registry.Client) error {
	f.input.Artifacts = map[string]*compose.Artifact{}
	for _, file := range f.input.Files {
		if !isArtifact(file) {
			continue
		}
		ref, err := registry.ParseReference(file)
		if err != nil {
			return err
		}
		artifact, digest, err := from.Pull(ctx, ref)
		if err != nil {
			return err
		}
		f.input.Artifacts[file], f.input.Remote = artifact, true
		f.source = cmp.Or(f.source, registry.Scheme+ref.At(digest))
	}
	return nil
}

// load converts the files to a stack, and prints warnings about settings that are ignored.
func (f *stackFiles) load(ctx context.Context, name string) (*compose.Stack, error) {
	stack, err := f.convert(ctx, name)
	return stack, f.explainWithheld(stack, err)
}

func (f *stackFiles) convert(ctx context.Context, name string) (*compose.Stack, error) {
	f.input.Name = name
	if f.input.Discovery == nil {
		var err error
		if f.input.Discovery, err = compose.Discover(f.input); err != nil {
			return nil, err
		}
	}
	project, err := compose.Load(ctx, f.input)
	if err == nil {
		err = f.confirmInputs(ctx, project) // The conversion reads the files and runs the commands of secrets.
	}
	if err != nil {
		return nil, err
	}
	f.project, f.outline = project, project.Outline()
	stack, err := project.Stack(name)
	if f.clusterErr != nil && err == nil && stack.Refused() == nil {
		return nil, cmp.Or(requireManager(ctx, f.cli), f.clusterErr)
	}
	f.warnOfFiles(stack, project.Warnings...)
	if err == nil {
		err = f.confirmInputs(ctx, project)
	}
	if err != nil {
		return nil, err
	}
	stack.Source = f.source
	if f.source == "" || len(f.input.Artifacts) > 0 { // The other source is a commit that the leader has fetched.
		stack.LocalFiles = slices.DeleteFunc(slices.Clone(f.input.Discovery.Files), isArtifact)
	}
	if f.source == "" && !slices.Contains(f.input.Files, "-") {
		stack.Checkout = deploy.CheckoutOf(ctx, f.input.Discovery.Dir)
	}
	if f.input.Semantics == compose.ComposeSemantics && f.source == "" {
		stack.Origin = deploy.OriginOf(f.input.Discovery.Dir)
	}
	return stack, stack.Refused()
}
