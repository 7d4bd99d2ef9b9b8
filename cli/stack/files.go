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

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/cli/registry"
)

// fileCommands work with stack files, without a cluster.
func fileCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "config", Args: "[oci://REFERENCE]", Usage: "Outputs the final config file, after doing merges and interpolations",
			Flags: configFlags(), Arity: command.Arity{Max: 1}, Run: hidingDecrypted(runConfig, always),
		},
		{
			Name: "publish", Args: "REPOSITORY[:TAG]", Usage: "Store a stack in a registry, as docker compose publish does",
			Flags: publishFlags(), Arity: command.One, Run: hidingDecrypted(runPublish, always),
		},
	}
}

// fileFlags returns the flags that select the Compose files and how to read them.
func fileFlags(more ...*flags.Flag) flags.Set {
	return append(flags.Set{
		flags.List("compose-file", "c", `Path to a Compose file, or "-" to read from stdin`),
		flags.Bool("decrypt", "", "Decrypt files of secrets and variables that are encrypted with SOPS or age"),
		flags.Many("env", "", "list", "Set a variable for the Compose file: NAME=VALUE", variable),
		flags.List("env-file", "", "Read variables for the Compose file from a file, beside the environment"),
		insecureFlag(),
		flags.List("profile", "", "Deploy services of this profile, too"),
		flags.Many("set", "", "list", "Set a variable that the Compose file must use: NAME=VALUE, or NAME to pass it from the environment", setting),
	}, more...)
}

func insecureFlag() *flags.Flag {
	return flags.Many("insecure-registry", "", "list", "Allow plain HTTP and any certificate for a registry with stacks: HOST[:PORT]", func(host string) (string, error) {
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

// stackArgs and stackArity describe the arguments that stackOf takes.
const stackArgs = "STACK | oci://REFERENCE [STACK]"

var stackArity = command.Arity{Min: 1, Max: 2}

// stackFiles are the Compose files of a command, with their variables.
type stackFiles struct {
	cli    *command.CLI
	input  compose.Input
	source string // see compose.Stack.Source
}

// stackOf returns the files and the name of the stack that a command's arguments and flags name.
func stackOf(ctx context.Context, cli *command.CLI, in command.Input) (files *stackFiles, name string, err error) {
	var artifact []string
	names := in.Args
	if isArtifact(names[0]) {
		artifact, names = names[:1], names[1:]
	}
	if len(names) > 1 {
		return nil, "", fmt.Errorf("%q and %q cannot both name the stack: the arguments are %s, and a file follows -c", names[0], names[1], stackArgs)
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
		return nil, "", fmt.Errorf("%s: %w: name the stack after the reference", a.Name, err)
	}
	fmt.Fprintf(cli.Err, "Stack %s from %s\n", name, files.source)
	return files, name, nil
}

func isArtifact(file string) bool { return strings.HasPrefix(file, registry.Scheme) }

// openFiles collects what loading needs, and fetches artifacts. The files of the flags override the first ones.
func openFiles(ctx context.Context, cli *command.CLI, in command.Input, first []string) (f *stackFiles, err error) {
	f = &stackFiles{cli: cli, input: compose.Input{
		Files: slices.Concat(first, namedFiles(in)), Stdin: cli.In, EnvFiles: in.List("env-file"), Profiles: in.List("profile"),
		Keys: keysFor(cli, in), Decrypted: cli.Decrypted, Verbatim: in.Bool("skip-interpolation"), Alone: cli.Visitor != nil,
	}}
	if cli.Visitor == nil { // else it is not the user's
		if f.input.Dir, err = os.Getwd(); err != nil {
			return nil, err
		}
	}
	if cli.Checkout != nil {
		f.input.Remote, f.input.KeysFlag, f.source = true, "--age-secret", cli.Checkout.Source
	}
	if profiles := os.Getenv("COMPOSE_PROFILES"); profiles != "" && atUser(cli) {
		f.input.Profiles = append(f.input.Profiles, strings.Split(profiles, ",")...)
	}
	if err := f.setVariables(in, !slices.ContainsFunc(f.input.Files, isArtifact)); err != nil {
		return nil, err
	}
	return f, f.fetch(ctx, registry.Client{Insecure: in.List("insecure-registry")})
}

func namedFiles(in command.Input) (files []string) {
	for _, list := range in.List("compose-file") { // Docker's flag allows comma-separated lists
		files = append(files, strings.Split(list, ",")...)
	}
	return files
}

// atUser reports whether the environment, the logins and the network of this process are the user's.
func atUser(cli *command.CLI) bool { return cli.Visitor == nil && cli.Checkout == nil }

// setVariables sets the variables for interpolation. Unless they inherit the environment, only --set passes any of it.
func (f *stackFiles) setVariables(in command.Input, inherit bool) error {
	var environ []string
	if atUser(f.cli) {
		environ = os.Environ()
	}
	own, env := map[string]string{}, map[string]string{}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		if own[name] = value; inherit {
			env[name] = value
		} else {
			f.input.Withheld = append(f.input.Withheld, name)
		}
	}
	for _, pair := range in.List("env") {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	for _, pair := range in.List("set") {
		name, value, err := settingOf(pair, func(name string) (string, bool) { value, ok := own[name]; return value, ok })
		if err != nil {
			return err
		}
		env[name], f.input.Set = value, append(f.input.Set, name)
	}
	f.input.Env = env
	return nil
}

// settingOf reads a value of --set: NAME=VALUE, or the NAME of a variable in an environment.
func settingOf(text string, environment func(string) (string, bool)) (name, value string, err error) {
	name, value, given := strings.Cut(text, "=")
	if !given {
		if value, given = environment(name); !given {
			err = fmt.Errorf("--set %s: the environment has no such variable: write %[1]s=VALUE", name)
		}
	}
	return name, value, err
}

// fetch pulls the artifacts among the files.
func (f *stackFiles) fetch(ctx context.Context, from registry.Client) error {
	f.input.Artifacts = map[string]*compose.Artifact{}
	for _, file := range f.input.Files {
		if !isArtifact(file) {
			continue
		}
		if !atUser(f.cli) {
			return fmt.Errorf("%s: stacks from registries cannot be used here: deploy it in a shell", file)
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
	f.input.Name = name
	project, err := compose.Load(ctx, f.input)
	if err != nil {
		return nil, err
	}
	stack, err := project.Stack(name)
	f.cli.Warn(project.Warnings)
	if err != nil {
		return nil, err
	}
	stack.Source = f.source
	return stack, stack.Refused()
}
