package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/service"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

func stateCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "start", Args: "[SERVICE...]", Usage: "Start stopped services and their dependencies, and wait until they run",
			Arity: command.AnyNumber, Run: runStart,
			Flags: flags.Set{
				ignored("wait"),
				flags.Uint("wait-timeout", "Stop waiting after this number of seconds"),
			},
			Examples: []command.Example{example("Start all services", "start")},
		},
		{
			Name: "stop", Args: "[SERVICE...]", Usage: "Stop services, each before its dependencies",
			Arity: command.AnyNumber, Run: runStop, Flags: flags.Set{timeoutFlag()},
			Examples: []command.Example{example("Stop one service", "stop worker")},
		},
		{
			Name: "restart", Args: "[SERVICE...]", Usage: "Replace the containers of services, following their update settings",
			Arity: command.AnyNumber, Run: runRestart,
			Flags:    flags.Set{timeoutFlag(), flags.Bool("no-deps", "", `Do not restart the services that depend on them with "restart: true"`)},
			Examples: []command.Example{example("Restart one service", "restart web")},
		},
		{
			Name: "kill", Args: "[SERVICE...]", Usage: "Stop services at once, or send a signal to their containers",
			Arity: command.AnyNumber, Run: runKill,
			Flags: flags.Set{
				flags.Text("signal", "s", "Signal to send").WithDefault("SIGKILL"),
				flags.Bool("remove-orphans", "", "Include the services that the Compose files do not define"),
			},
			Examples: []command.Example{example("Make all replicas reload their configuration", "kill -s SIGHUP proxy")},
		},
	}
}

func timeoutFlag() *flags.Flag {
	f := flags.Uint("timeout", "Kill containers that have not stopped after this number of seconds, if stop_grace_period is longer")
	f.Short = "t"
	return f
}

func runStart(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, services, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	services = filter(services, func(s *deployed) bool { return !s.isOnlyForRun() })
	for _, name := range in.Args {
		if !slices.Contains(services, p.find(name)) {
			return fmt.Errorf(`service %q has no container to start: use "up -d" instead of "start"`, name)
		}
	}
	if len(services) == 0 {
		return fmt.Errorf(`project %q has no container to start: use "up -d" instead of "start"`, p.Stack)
	}
	waiting := ctx
	if seconds := flags.Get[uint64](in.Set, "wait-timeout"); seconds > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, inSeconds(seconds))
		defer cancel()
	}
	err = p.start(waiting, p.withRelated(services, p.isNeededBy))
	if err != nil && errors.Is(waiting.Err(), context.DeadlineExceeded) {
		return errors.New(`not all services run after --wait-timeout: see "shoal ps"`)
	}
	return asComposeError(ctx, err)
}

func inSeconds(n uint64) time.Duration { return time.Duration(min(n, 1<<31)) * time.Second }

// start starts the services that are stopped or have exited, each after its dependencies.
func (p *project) start(ctx context.Context, services []*deployed) error {
	return p.inStartOrder(ctx, services, func(stage []*deployed, watches *manage.Watches) error {
		exited := filter(stage, func(s *deployed) bool { return !s.isStopped() && s.hasExited() })
		stopped := filter(stage, func(s *deployed) bool { return s.isStopped() && !s.isOnlyForRun() })
		restartErr := p.change(ctx, "Starting", service.Restart, exited, watches)
		return errors.Join(restartErr, p.change(ctx, "Starting", service.Start, stopped, watches))
	})
}

// inStartOrder changes services as soon as their dependencies are ready, and then waits until all have converged.
func (p *project) inStartOrder(ctx context.Context, services []*deployed, change func([]*deployed, *manage.Watches) error) error {
	var watches manage.Watches
	for _, stage := range p.startOrder(services) {
		if err := change(stage, &watches); err != nil {
			return err
		}
		if watches.HasFailed() {
			break
		}
	}
	return command.WaitResult(ctx, watches.Wait(ctx))
}

// change starts, stops or restarts services, and waits for the result. With watches, it waits only until they are ready.
func (p *project) change(ctx context.Context, verb string, how service.StateChange, services []*deployed, watches *manage.Watches) error {
	if len(services) == 0 {
		return nil
	}
	fmt.Fprintln(p.cli.Out, verb, strings.Join(fullNames(services), ", "))
	return how.Apply(ctx, p.cli, fullNames(services), service.StateOptions{Quiet: true, NoNames: true, Watches: watches})
}

func runStop(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, services, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	return asComposeError(ctx, p.stop(ctx, in, services))
}

// stop stops services, each before its dependencies. It continues after an error.
func (p *project) stop(ctx context.Context, in command.Input, services []*deployed) (failed error) {
	for _, stage := range slices.Backward(p.startOrder(services)) {
		stage = filter(stage, func(s *deployed) bool { return s.isActive() || !s.isStopped() && !s.hasCompleted() })
		done := p.killAfterTimeout(ctx, in, stage)
		failed = errors.Join(failed, p.change(ctx, "Stopping", service.Stop, stage, nil))
		done()
	}
	return failed
}

// defaultGracePeriod is the stop_grace_period of a service that sets none.
const defaultGracePeriod = 10 * time.Second

// killAfterTimeout kills each container of the services that the cluster has been stopping for longer than --timeout, until
// done is called. The grace period itself is part of a task, and cannot change.
func (p *project) killAfterTimeout(ctx context.Context, in command.Input, services []*deployed) (done func()) {
	if !in.Changed("timeout") {
		return func() {}
	}
	timeout := inSeconds(flags.Get[uint64](in.Set, "timeout"))
	for _, s := range services {
		if running := s.running(); len(running) > 0 {
			if grace := *cmp.Or(running[0].spec().StopGracePeriod, new(defaultGracePeriod)); grace < timeout {
				p.cli.Warnf("service %s is killed after %s, not after --timeout: set a longer stop_grace_period in the Compose file", s.key, grace)
			}
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		p.view().killStopping(ctx, fullNames(services), timeout)
	}()
	return func() {
		cancel()
		<-ended
	}
}

// view returns a copy of the project that another goroutine can refresh.
func (p *project) view() *project { return &project{Project: p.Project, cli: p.cli} }

// killStopping ignores errors, because the nodes kill the containers after their grace period in any case.
func (p *project) killStopping(ctx context.Context, names []string, after time.Duration) {
	stoppingSince := map[string]time.Time{}
	var due time.Time
	for changes := p.cli.Cluster().Changes(); changes.WaitUntil(ctx, due); {
		if p.refresh(ctx) != nil {
			changes.Failed()
		}
		due = time.Time{}
		for _, s := range p.services {
			for _, c := range s.tasks {
				if !slices.Contains(names, s.Spec.Name) || !c.isStopping() {
					continue
				}
				stoppingSince[c.ID] = cmp.Or(stoppingSince[c.ID], time.Now())
				killAt := stoppingSince[c.ID].Add(after)
				if time.Now().Before(killAt) || service.Signal(ctx, p.cli, c.ID, "KILL") != nil {
					due = client.Earliest(due, killAt)
				}
			}
		}
	}
}

func runRestart(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, services, err := openServices(ctx, cli, in, in.Args)
	if err != nil {
		return err
	}
	if !in.Bool("no-deps") {
		services = p.withRelated(services, p.restartsWith)
	}
	// Restarting a scheduled job would run it outside of its schedule.
	services = filter(services, func(s *deployed) bool {
		return !s.isOnlyForRun() && (!s.isScheduled() || slices.Contains(in.Args, s.key))
	})
	if err := p.checkEditedFiles(ctx, in, services); err != nil {
		return err
	}
	defer p.killAfterTimeout(ctx, in, services)()
	err = p.inStartOrder(ctx, services, func(stage []*deployed, watches *manage.Watches) error {
		return p.change(ctx, "Restarting", service.Restart, stage, watches)
	})
	return asComposeError(ctx, err)
}

func runKill(ctx context.Context, cli *command.CLI, in command.Input) error {
	p, err := openProject(ctx, cli, in)
	if err != nil {
		return err
	}
	for _, s := range p.services {
		if i := slices.IndexFunc(s.oneOffs, func(c container) bool { return slices.Equal(in.Args, []string{c.name}) }); i >= 0 {
			return service.Signal(ctx, cli, s.oneOffs[i].ID, cmp.Or(in.Text("signal"), "SIGKILL"))
		}
	}
	services, err := p.selected(in.Args)
	if err != nil {
		return err
	}
	if in.Bool("remove-orphans") {
		services = append(services, filter(p.services, func(s *deployed) bool { return p.isOrphan(s) && !slices.Contains(services, s) })...)
	}
	services = filter(services, (*deployed).isActive)
	if len(services) == 0 {
		fmt.Fprintln(cli.Out, "no container to kill")
		return nil
	}
	return asComposeError(ctx, p.kill(ctx, services, cmp.Or(in.Text("signal"), "SIGKILL")))
}

// kill sends a signal to the containers of services. As in Docker, SIGKILL and a container's stop signal leave it stopped.
func (p *project) kill(ctx context.Context, services []*deployed, signal string) error {
	var toStop []*deployed
	var failed error
	for _, s := range services {
		if signalName(signal) == "KILL" || signalName(signal) == signalName(cmp.Or(s.containers[0].spec().StopSignal, "TERM")) {
			toStop = append(toStop, s)
			continue
		}
		for _, c := range s.running() {
			fmt.Fprintf(p.cli.Out, "Sending %s to %s\n", signal, c.name)
			if err := service.Signal(ctx, p.cli, c.ID, signal); err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s: %w", c.name, err))
			}
		}
	}
	if signalName(signal) != "KILL" {
		return errors.Join(failed, p.change(ctx, "Stopping", service.Stop, toStop, nil))
	}
	for _, s := range toStop {
		if ctx.Err() == nil {
			failed = errors.Join(failed, p.killService(ctx, s))
		}
	}
	return cmp.Or(failed, p.waitUntil(ctx, func() bool {
		return !slices.ContainsFunc(toStop, func(s *deployed) bool { return p.find(s.key) != nil && p.find(s.key).isActive() })
	}))
}

// killService stops a service and kills its containers. A container that exits before its service is stopped gets a
// replacement, and one that gets the stop signal shuts down gracefully. SIGSTOP prevents both until the service is stopped.
func (p *project) killService(ctx context.Context, s *deployed) error {
	send := func(signal string) {
		for _, c := range s.running() {
			// An interruption between the two signals would leave the container frozen.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unreachableTimeout)
			_ = service.Signal(ctx, p.cli, c.ID, signal) // The container may have exited, and the stop ends it in any case.
			cancel()
		}
	}
	send("SIGSTOP")
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unreachableTimeout)
	defer cancel()
	err := service.Stop.Apply(stopCtx, p.cli, []string{s.Spec.Name}, service.StateOptions{Detach: true, NoNames: true})
	send("SIGKILL")
	fmt.Fprintln(p.cli.Out, "Killed", s.Spec.Name)
	return err
}

// waitUntil refreshes the project after each change, until a condition is true.
func (p *project) waitUntil(ctx context.Context, isDone func() bool) error {
	for changes := p.cli.Cluster().Changes(); ; changes.Wait(ctx) {
		if err := p.refreshDuringWait(ctx, changes); err != nil || isDone() {
			return err
		}
	}
}

// unreachableTimeout is how long the managers may fail to answer a command that waits, for example during an election.
const unreachableTimeout = 30 * time.Second

// refreshDuringWait is refresh for a command that waits. It outlasts a short outage, and reports an interrupt.
func (p *project) refreshDuringWait(ctx context.Context, changes *client.Changes) error {
	for ; ctx.Err() == nil; changes.Wait(ctx) {
		if err := p.refresh(ctx); ctx.Err() == nil && (err == nil || changes.Failed() > unreachableTimeout) {
			return err
		}
	}
	return command.ExitError{Code: exitInterrupted}
}

// signalName returns a signal's name without SIG. It knows the numbers of the signals that usually stop a container.
func signalName(signal string) string {
	name := strings.TrimPrefix(strings.ToUpper(signal), "SIG")
	return cmp.Or(map[string]string{"2": "INT", "3": "QUIT", "9": "KILL", "15": "TERM"}[name], name)
}
