package compose

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// attachment is a run of "up" without --detach. It shows the logs and the exits of containers while the deployment runs,
// and afterwards until all containers have exited or the user stops them.
type attachment struct {
	upRun
	logs *logFollower
	// view is refreshed in each round, while upRun.project keeps the state from before the deployment.
	view *project
	// reported has the IDs of the tasks whose exit has been shown, or came before this command.
	reported map[string]bool
	// exitCodes has the first exit code of each service.
	exitCodes map[string]int
	// abortedBy is the container whose exit stops the project.
	abortedBy *container
}

func upAttached(ctx context.Context, cli *command.CLI, in command.Input) error {
	a := &attachment{upRun: upRun{cli: cli, in: in}, reported: map[string]bool{}, exitCodes: map[string]int{}}
	printer := newLogPrinter(cli, in)
	defer func(own io.Writer) { cli.Err = own }(cli.Err)
	defer showProgress(cli, in)()

	deploying, cancel := context.WithCancel(ctx)
	applying := make(chan struct{})
	result := make(chan error, 1)
	detach := func() {
		cancel()
		<-result //nolint:errcheck // The caller has already decided how the command ends.
	}
	defer detach()
	go func() {
		result <- a.deploy(deploying, stack.UpHooks{
			StopsLater: true,
			NoProgress: true, // The display of progress would overwrite lines of the log.
			Edit:       func(d stack.Deployment) error { return a.prepare(ctx, d, printer) },
			Applying: sync.OnceFunc(func() {
				shareStderr(cli)
				close(applying)
			}),
		})
		close(result)
		cancel()
	}()
	select {
	case <-applying:
	case err := <-result:
		if err != nil {
			return asComposeError(ctx, err)
		}
	}
	fmt.Fprintln(cli.Out, "Attaching to the logs. Ctrl-C stops the services; to leave them running, use --detach.")
	a.view = a.project.view()
	background := context.WithoutCancel(ctx) // The logs continue while the services stop.
	defer a.logs.close()
	isDeploying, err := a.watch(ctx, deploying, result)
	if ctx.Err() == nil && a.abortedBy == nil {
		return asComposeError(ctx, err)
	}
	detach()
	if err := a.stopAll(background, isDeploying); err != nil {
		return err
	}
	if a.abortedBy == nil {
		return command.ExitError{Code: exitInterrupted}
	}
	if code, hasExited := a.exitCodes[in.Text("exit-code-from")]; hasExited {
		return exitWith(code)
	}
	return exitWith(a.abortedBy.exitCode)
}

// shareStderr lets the deployment and the logs write to standard error at the same time. The stream no longer counts as a
// terminal then, so this must come after the deployment's questions.
func shareStderr(cli *command.CLI) {
	shared := &lockedWriter{to: cli.Err}
	if cli.Out == cli.Err {
		cli.Out = shared
	}
	cli.Err = shared
}

type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}

// prepare checks the flags that name services, and notes what has happened before the deployment.
func (a *attachment) prepare(ctx context.Context, d stack.Deployment, printer *logPrinter) error {
	for flag, names := range map[string][]string{"attach": a.in.List("attach"), "exit-code-from": {a.in.Text("exit-code-from")}} {
		for _, name := range names {
			if name != "" && !slices.Contains(a.selected, name) {
				return fmt.Errorf("--%s: service %q is not among the services that this command starts", flag, name)
			}
		}
	}
	for i, s := range d.Stack.Services {
		// Compose starts an exited container again, and a user who waits for its output expects that.
		if had := a.before(s); had != nil && had.hasExited() && (!api.Job(had.Spec.Mode) || a.isAwaited(had.key)) {
			recreate(&d.Stack.Services[i], had)
		}
	}
	for _, s := range a.project.services {
		for _, c := range s.tasks {
			a.reported[c.ID] = c.state == stateExited
		}
	}
	info, err := a.cli.Client.Info(ctx)
	for _, key := range a.selected {
		if a.shows(key) {
			printer.makeRoom(key + "-1")
		}
	}
	a.logs = newLogFollower(a.cli, printer, info.SystemTime) // The clock of this machine may differ from the cluster's.
	return err
}

// isAwaited reports whether the user has asked for the result of a service.
func (a *attachment) isAwaited(key string) bool {
	return key == a.in.Text("exit-code-from") || slices.Contains(a.in.Args, key)
}

// shows reports whether the user wants the logs of a service.
func (a *attachment) shows(key string) bool {
	switch {
	case slices.Contains(a.in.List("no-attach"), key):
		return false
	case a.in.Changed("attach"):
		return slices.Contains(a.in.List("attach"), key)
	}
	return len(a.in.Args) == 0 || a.in.Bool("attach-dependencies") || slices.Contains(a.in.Args, key)
}

// watch returns when the deployment has failed, all shown containers have exited, an exit aborts the command, or ctx ends.
// deploying ends when the deployment has sent its result.
func (a *attachment) watch(ctx, deploying context.Context, result <-chan error) (isDeploying bool, err error) {
	isDeploying = true
	for changes := a.cli.Cluster().Changes(); ; {
		if isDeploying {
			changes.Wait(deploying)
		} else {
			changes.Wait(ctx)
		}
		var failure error
		select {
		case failure = <-result:
			isDeploying = false
		default:
		}
		if err := a.view.refreshDuringWait(ctx, changes); err != nil {
			return isDeploying || ctx.Err() != nil && failure != nil, err
		}
		a.report(context.WithoutCancel(ctx))
		if a.abortedBy != nil || failure != nil {
			return isDeploying, failure
		}
		isAlive := func(s *deployed) bool {
			isWatched := a.shows(s.key) || a.aborts()
			return isWatched && (s.isActive() || s.isOnDemand() && !s.isStopped())
		}
		if !isDeploying && !slices.ContainsFunc(a.view.existing(a.selected), isAlive) {
			return false, nil
		}
	}
}

func (a *attachment) aborts() bool {
	return a.in.Bool("abort-on-container-exit") || a.in.Bool("abort-on-container-failure") || a.in.Changed("exit-code-from")
}

// report follows the logs of new services, and shows the containers that have exited since the last call.
func (a *attachment) report(ctx context.Context) {
	var exited []container
	for _, s := range a.view.existing(a.selected) {
		if a.shows(s.key) {
			a.logs.follow(ctx, s)
		}
		exited = append(exited, filter(s.tasks, func(c container) bool { return c.state == stateExited && !a.reported[c.ID] })...)
	}
	slices.SortStableFunc(exited, func(a, b container) int { return a.Status.Timestamp.Compare(b.Status.Timestamp) })
	for _, c := range exited {
		a.reported[c.ID] = true
		if !c.endedAlone() && c.Status.ContainerStatus == nil {
			continue // The task was stopped before it had a container.
		}
		if a.shows(c.service) {
			a.logs.catchUp(ctx, a.view.find(c.service))
			a.logs.printer.printNote(fmt.Sprintf("%s exited with code %d", c.shortName(), c.exitCode))
		}
		if _, has := a.exitCodes[c.service]; !has && (c.endedAlone() || a.abortedBy != nil) {
			a.exitCodes[c.service] = c.exitCode
		}
		if a.abortedBy == nil && a.isAbortedBy(c) {
			a.abortedBy = &c
		}
	}
}

func (a *attachment) isAbortedBy(c container) bool {
	if !a.aborts() || !c.endedAlone() {
		return false
	}
	// The services that wait for a job have not even started when it completes.
	isStep := api.Job(a.view.find(c.service).Spec.Mode) && !a.isAwaited(c.service)
	return c.exitCode != 0 || !isStep && !a.in.Bool("abort-on-container-failure")
}

// stopAll stops the services of this command. Another Ctrl-C kills them.
func (a *attachment) stopAll(ctx context.Context, isDeploying bool) error {
	if a.abortedBy != nil {
		fmt.Fprintln(a.cli.Out, "Aborting on container exit...")
	} else {
		fmt.Fprintln(a.cli.Out, "Gracefully stopping... press Ctrl-C again to force")
	}
	stop := func(ctx context.Context) error { return a.view.stop(ctx, a.in, a.view.existing(a.selected)) }
	kill := func(ctx context.Context) error {
		return a.view.kill(ctx, filter(a.view.existing(a.selected), (*deployed).isActive), "KILL")
	}
	isInterrupted, err := a.untilInterrupt(ctx, stop)
	if isDeploying {
		// The deployment would start the services that still wait for their dependencies. Canceling it comes after the stop,
		// because its revert would run the previous release. The request fails if the deployment has ended.
		_, _ = a.cli.Cluster().CancelDeployment(ctx, a.view.Stack)
		if !isInterrupted {
			isInterrupted, err = a.untilInterrupt(ctx, stop)
		}
	}
	if isInterrupted {
		_, err = a.untilInterrupt(ctx, kill)
	}
	if a.view.refresh(ctx) == nil {
		a.report(ctx)
	}
	return err
}

// untilInterrupt refreshes the project, and runs a step that the next Ctrl-C cancels.
func (a *attachment) untilInterrupt(ctx context.Context, step func(context.Context) error) (isInterrupted bool, err error) {
	ctx, stopListening := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stopListening()
	if err = a.view.refresh(ctx); err == nil {
		err = step(ctx)
	}
	return ctx.Err() != nil, err
}
