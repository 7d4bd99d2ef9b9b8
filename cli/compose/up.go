package compose

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// deployFlags returns the flags of all commands that deploy services. They include every flag of "shoal up".
func deployFlags(more ...*flags.Flag) flags.Set {
	return slices.Concat(stack.UpFlags(), more, flags.Set{
		flags.Bool("build", "", `Build images even if their files have not changed, and without the arguments of "compose build --build-arg"`),
		ignored("quiet-pull"), ignored("quiet-build"),
	})
}

// pick returns some of the flags of deployFlags, and more.
func pick(names []string, more ...*flags.Flag) flags.Set {
	return append(filter(deployFlags(), func(f *flags.Flag) bool { return slices.Contains(names, f.Long) }), more...)
}

func noRecreateFlag() *flags.Flag {
	return flags.Bool("no-recreate", "", "Do not update the services that exist already")
}

func upCommand() command.Spec {
	return command.Spec{
		Name: "up", Args: "[SERVICE...]", Usage: "Build and deploy services; without -d, show their logs and stop them on Ctrl-C",
		Arity: command.AnyNumber, Run: runUp,
		Flags: withRefusedFlags("up", deployFlags(append(stack.GitFlags(),
			flags.Bool("abort-on-container-exit", "", "Stop all services when a container exits"),
			flags.Bool("abort-on-container-failure", "", "Stop all services when a container fails"),
			flags.Bool("always-recreate-deps", "", "Replace the containers of the dependencies even if nothing has changed"),
			flags.List("attach", "", "Show only the logs of this service"),
			flags.Bool("attach-dependencies", "", "Also show the logs of the services that the named services depend on"),
			flags.Bool("detach", "d", "Return when the services run, and leave them running"),
			flags.Text("exit-code-from", "", "Return the exit code of this service; implies --abort-on-container-exit"),
			flags.List("no-attach", "", "Do not show the logs of this service"),
			flags.Bool("no-color", "", "Do not print colors"),
			flags.Bool("no-log-prefix", "", "Do not print the names of containers in the logs"),
			noRecreateFlag(),
			flags.Bool("no-start", "", "Create the services without starting them"),
			timeoutFlag(),
			flags.Bool("timestamps", "", "Show timestamps in the logs"),
			flags.Bool("wait", "", "Same as --detach"),
			ignored("menu"),
		)...)...),
		Examples: []command.Example{
			example("Deploy the project, and wait until it runs", "up -d"),
			example("Run tests, stop everything, and return their exit code", "-f test.yaml up --exit-code-from tests"),
		},
	}
}

func createCommand() command.Spec {
	return command.Spec{
		Name: "create", Args: "[SERVICE...]", Usage: "Create services without starting them", Arity: command.AnyNumber,
		Flags:    deployFlags(noRecreateFlag()),
		Examples: []command.Example{example("Create the services, for a later start", "create")},
		Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
			return upDetached(ctx, cli, withFlag(in, "no-start"))
		},
	}
}

func scaleCommand() command.Spec {
	return command.Spec{
		Name: "scale", Args: "SERVICE=REPLICAS...", Usage: "Deploy services with the given numbers of replicas", Arity: command.AtLeastOne,
		Flags:    pick([]string{"no-deps", "dry-run", "yes", "wait-timeout", "allow-secret-commands"}),
		Examples: []command.Example{example("Run three replicas", "scale web=3")},
		Run: func(ctx context.Context, cli *command.CLI, in command.Input) error {
			scale := pick([]string{"scale"})
			var names []string
			for _, arg := range in.Args {
				if scale.Assign("--scale="+arg) != nil {
					return fmt.Errorf("invalid scale specifier %q: must be SERVICE=REPLICAS, such as web=3", arg)
				}
				name, _, _ := strings.Cut(arg, "=")
				names = append(names, name)
			}
			return upDetached(ctx, cli, command.Input{Set: append(scale, in.Set...), Args: names})
		},
	}
}

func checkUpFlags(in command.Input) error {
	for _, pair := range [][2]string{
		{"abort-on-container-exit", "abort-on-container-failure"},
		{"no-recreate", "force-recreate"},
		{"no-recreate", "always-recreate-deps"},
		{"no-recreate", "renew-anon-volumes"},
	} {
		if in.Bool(pair[0]) && in.Bool(pair[1]) {
			return fmt.Errorf("--%s cannot be combined with --%s", pair[0], pair[1])
		}
	}
	for _, detached := range []string{"detach", "wait"} {
		for _, attached := range []string{"abort-on-container-exit", "abort-on-container-failure", "exit-code-from", "attach", "attach-dependencies"} {
			if in.Bool(detached) && in.Changed(attached) {
				return fmt.Errorf("--%s cannot be combined with --%s", detached, attached)
			}
		}
	}
	return nil
}

func runUp(ctx context.Context, cli *command.CLI, in command.Input) error {
	switch {
	case stack.HasGitFlag(in):
		return stack.UpFromGit(ctx, cli, forStack(in, in.Args))
	case in.Bool("dry-run"):
		return upDetached(ctx, cli, in)
	case in.Bool("detach") || in.Bool("wait") || in.Bool("no-start"):
		defer showProgress(cli, in)()
		return upDetached(ctx, cli, in)
	}
	return upAttached(ctx, cli, in)
}

func upDetached(ctx context.Context, cli *command.CLI, in command.Input) error {
	u := &upRun{cli: cli, in: in}
	return asComposeError(ctx, u.deploy(ctx, stack.UpHooks{NoEndpoints: in.Bool("no-start")}))
}

// upRun adds the flags that only Compose has to a deployment.
type upRun struct {
	cli *command.CLI
	in  command.Input
	// project has the state from before the deployment, and selected the names of the services that the command is about.
	project  *project
	selected []string
	// down has the services that "down" has removed, by name. Only a one-off command reads them.
	down map[string]swarm.ServiceSpec
}

// deploy runs the deployment. hooks.Edit sees the stack before the flags leave services out.
func (u *upRun) deploy(ctx context.Context, hooks stack.UpHooks) error {
	if err := checkUpFlags(u.in); err != nil {
		return err
	}
	hooks.StartsStopped = true
	hooks.IsPartial = hooks.OneOff || u.in.Bool("no-recreate") || u.in.Bool("no-start")
	edit := hooks.Edit
	done := func() {}
	defer func() { done() }()
	hooks.Edit = func(d stack.Deployment) error {
		u.project = &project{Project: stack.Project{Stack: d.Stack.Name, Outline: d.Outline}, cli: u.cli}
		err := client.Together(
			func() error { return u.project.refresh(ctx) },
			func() (err error) {
				if hooks.OneOff {
					u.down, err = d.Deployer.DownServices(ctx, d.Stack.Name)
				}
				return err
			},
		)
		if err != nil {
			return err
		}
		for _, s := range d.Stack.Services {
			u.selected = append(u.selected, u.project.keyOf(s.Spec.Name))
		}
		if edit != nil {
			if err := edit(d); err != nil {
				return err
			}
		}
		if !u.in.Bool("dry-run") {
			done = u.project.killAfterTimeout(ctx, u.in, u.project.existing(u.selected))
		}
		return u.applyFlags(ctx, d.Stack)
	}
	in := forStack(u.in, u.in.Args)
	if isQuiet(in) {
		in = withFlag(in, "quiet")
	}
	return stack.Up(ctx, u.cli, in, hooks)
}

// existing returns the deployed services among those with the given names.
func (p *project) existing(keys []string) []*deployed {
	return filter(p.services, func(s *deployed) bool { return slices.Contains(keys, s.key) })
}

// before returns the service that a service of the stack would update, or nil.
func (u *upRun) before(s compose.Service) *deployed {
	had := u.project.find(u.project.keyOf(s.Spec.Name))
	if had == nil || had.isOnlyForRun() {
		return nil
	}
	return had
}

func (u *upRun) applyFlags(ctx context.Context, toDeploy *compose.Stack) error {
	for i, s := range toDeploy.Services {
		had := u.before(s)
		if had != nil && u.in.Bool("always-recreate-deps") && !slices.Contains(u.in.Args, had.key) {
			recreate(&toDeploy.Services[i], had)
		}
		if had != nil {
			scaleFromZero(&toDeploy.Services[i].Spec, had.Spec)
		}
	}
	if u.in.Bool("no-recreate") {
		u.warnOfKeptReplicas(toDeploy)
		toDeploy.Unselect(func(s compose.Service) bool { return u.before(s) != nil })
		if !u.in.Bool("no-start") && !u.in.Bool("dry-run") {
			return u.project.start(ctx, u.project.existing(u.selected))
		}
	}
	if u.in.Bool("no-start") {
		// An update would stop a running service before its replacement is ready.
		toDeploy.Unselect(func(s compose.Service) bool { return u.before(s) != nil && !u.before(s).isStopped() })
		for i := range toDeploy.Services {
			markStopped(&toDeploy.Services[i])
			toDeploy.Services[i].After = nil // A stopped service meets no condition.
		}
		planner.MarkStoppedByFile(toDeploy)
	}
	return nil
}

// warnOfKeptReplicas warns if --no-recreate keeps a number of replicas, which Docker Compose would change.
func (u *upRun) warnOfKeptReplicas(toDeploy *compose.Stack) {
	for _, s := range toDeploy.Services {
		mode := s.Spec.Mode.Replicated
		isSet := mode != nil && mode.Replicas != nil && s.Spec.Labels[api.AutoscaleLabel] == ""
		if had := u.before(s); had != nil && isSet && api.Replicas(had.Spec.Mode) != api.Replicas(s.Spec.Mode) {
			u.cli.Warnf(`--no-recreate keeps the number of replicas of %s: to change only that, run "shoal service scale %s=%d"`,
				had.key, s.Spec.Name, api.Replicas(s.Spec.Mode))
		}
	}
}

// recreate makes a deployment replace the tasks of an existing service.
func recreate(s *compose.Service, had *deployed) {
	s.Spec.TaskTemplate.ForceUpdate = had.Spec.TaskTemplate.ForceUpdate + 1
}

// scaleFromZero gives one replica to a service that was scaled to none, unless the files or a flag set a number. A deployment
// otherwise keeps the current number, and would succeed without running the service. The autoscaler's number stays.
func scaleFromZero(spec *swarm.ServiceSpec, had swarm.ServiceSpec) {
	isUnset := spec.Mode.Replicated != nil && spec.Mode.Replicated.Replicas == nil
	if isUnset && had.Mode.Replicated != nil && api.Replicas(had.Mode) == 0 && spec.Labels[api.AutoscaleLabel] == "" {
		spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	}
}

func markStopped(s *compose.Service) { s.Spec.Labels = api.SetStopped(maps.Clone(s.Spec.Labels), true) }
