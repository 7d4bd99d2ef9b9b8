package stack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// Project is the Compose project that the folder, the variables and SelectionFlags select.
type Project struct {
	// Stack is the name of the project's stack.
	Stack string
	// Outline has the services of the Compose files. It is nil if there are none, or if they cannot be loaded and the name
	// was given with --project-name.
	Outline []compose.ServiceOutline
	// ByName is true if --project-name alone selects the project. The files of the folder may then be another project's.
	ByName bool
	// RemovesOrphans is the value of COMPOSE_REMOVE_ORPHANS.
	RemovesOrphans bool
}

// OpenProject finds a project for a command that works on its deployed services. It fails if the stack of that name
// belongs to another folder.
func OpenProject(ctx context.Context, cli *command.CLI, in command.Input) (*Project, error) {
	files, err := findProject(ctx, cli, in, true)
	if files == nil || files.input.Discovery.Name == "" {
		return nil, err
	}
	claim := claimOf(files.input.Discovery, in)
	p := &Project{Stack: claim.stack, ByName: in.Changed("project-name") && !in.Changed("file")}
	if err == nil {
		files.input.Name = claim.stack
		var project *compose.Project
		if project, err = compose.Load(ctx, files.input); err == nil {
			p.Outline = project.Outline()
		}
	}
	if err != nil && !p.ByName && !errors.Is(err, compose.ErrNoComposeFile) {
		return nil, fmt.Errorf("%w\nTo work on the deployed services without the Compose files, run \"shoal compose -p %s COMMAND\"", err, claim.stack)
	}
	if p.RemovesOrphans, err = files.input.Discovery.Switch("COMPOSE_REMOVE_ORPHANS"); err != nil {
		return nil, err
	}
	if _, err := cli.API(); err != nil || claim.named && (cli.OnlyReads || claim.ownsByName(ctx, cli)) {
		return p, err
	}
	if cli.OnlyReads {
		return p, claim.checkAnyCheckout(ctx, cli)
	}
	return p, claim.check(ctx, cli)
}

// LoadedProject is a project that is loaded to be printed.
type LoadedProject struct {
	// Project is nil with --variables.
	*compose.Project
	Input compose.Input
	// Placeholders writes ${NAME} into the output for each variable that only the cluster has.
	Placeholders *strings.Replacer
}

// inputsTimeout limits the wait of a command that also works without a cluster. It has room for a login over SSH.
const inputsTimeout = 10 * time.Second

// LoadProject loads the Compose files of a project for printing. It needs no cluster, but uses one that answers.
func LoadProject(ctx context.Context, cli *command.CLI, in command.Input) (LoadedProject, error) {
	interpolates := !in.Bool("no-interpolate") && !in.Bool("variables")
	files, err := findProject(ctx, cli, in, interpolates)
	if err != nil {
		return LoadedProject{}, err
	}
	files.input.Name = claimOf(files.input.Discovery, in).stack
	files.input.Selection = selectionOf(in)
	files.input.Verbatim = in.Bool("no-interpolate")
	loaded := LoadedProject{Input: files.input, Placeholders: strings.NewReplacer()}
	switch {
	case interpolates:
		limited, cancel := context.WithTimeout(ctx, inputsTimeout)
		defer cancel()
		files.useCluster(limited, in)
		loaded.Project, loaded.Placeholders, err = compose.LoadForDisplay(ctx, files.input)
		if files.clusterErr != nil && limited.Err() != nil {
			warn(cli, `the cluster does not answer, so the variables of "shoal env" are left out`)
		}
	case !in.Bool("variables"): // That list must work while required variables are missing.
		loaded.Project, err = compose.Load(ctx, files.input)
	}
	return loaded, err
}

// PrintVariables lists the variables that the Compose files use.
func PrintVariables(cli *command.CLI, input compose.Input, how string) error {
	all, err := compose.Variables(input)
	if err != nil {
		return err
	}
	return cli.PrintTable(variableTable(all), how)
}

// ExpandServiceNames replaces the names that services have in the Compose project of the current folder, such as web or
// web.2, with their full names. A name that means something in the cluster stays. So does every name after an error,
// because the command does not need a project.
func ExpandServiceNames(ctx context.Context, cli *command.CLI, targets []command.Target) {
	targets = slices.DeleteFunc(targets, func(t command.Target) bool { return t.Name == "" })
	if len(targets) == 0 {
		return
	}
	// COMPOSE_FILE may name standard input, which belongs to the command.
	offline := &command.CLI{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}
	files, err := findProject(ctx, offline, command.Input{}, false)
	if err != nil {
		return
	}
	claim := claimOf(files.input.Discovery, command.Input{})
	services, err := stackServices(ctx, cli, claim.stack)
	if err != nil {
		return
	}
	for _, t := range targets {
		full := fullName(t.Name, claim.stack, services)
		if full != "" && !isTaken(ctx, cli, t.Name) && (claim.ownsByName(ctx, cli) || claim.isRecorded(ctx, cli)) {
			t.Rename(full)
		}
	}
}

// fullName returns the full name for SERVICE or SERVICE.SLOT, or "" if the stack has no such service.
func fullName(name, stack string, services []swarm.Service) string {
	exists := func(key string) bool {
		return slices.ContainsFunc(services, func(s swarm.Service) bool { return s.Spec.Name == compose.ServiceName(stack, key) })
	}
	if exists(name) {
		return compose.ServiceName(stack, name)
	}
	if i := strings.LastIndexByte(name, '.'); i > 0 && exists(name[:i]) {
		return compose.ServiceName(stack, name[:i]) + name[i:]
	}
	return ""
}

// isTaken reports whether a name, or the name before its slot, may be that of a service or a stack.
func isTaken(ctx context.Context, cli *command.CLI, name string) bool {
	name, _, _ = strings.Cut(name, ".")
	s, err := cli.Cluster().ServiceWithReason(ctx, name)
	if err == nil && s.Spec.Name == name || err != nil && !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err) {
		return true
	}
	members, err := cli.Cluster().ServicesWithReasons(ctx, observe.StackFilter(name))
	return err != nil || len(members) > 0
}
