// Command simulate plays stories in the simulated cluster, shrinks the stories that fail, tests crash points and the
// matrix, and checks that the simulation finds past bugs. Run it with -h for its usage.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/crashes/points"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

const (
	exitFailed      = 1
	exitError       = 2
	exitInterrupted = 130
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	opts, err := parseOptions(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	failed := false
	if err == nil {
		failed, err = execute(ctx, opts, stdout)
	}
	switch {
	case err != nil && ctx.Err() == nil:
		fmt.Fprintln(stderr, "simulate:", err)
		return exitError
	case failed:
		return exitFailed
	case ctx.Err() != nil:
		return exitInterrupted
	}
	return 0
}

// simulator holds what all commands need. Its methods that return a boolean report whether the command failed.
type simulator struct {
	options
	play   func(context.Context, runner.Request) (runner.Outcome, error)
	stdout io.Writer
}

func execute(ctx context.Context, opts options, stdout io.Writer) (failed bool, err error) {
	if opts.command == commandBuild {
		return false, build(ctx, opts.output, opts.withMutants)
	}
	selected, err := selectMutants(opts)
	if err != nil {
		return false, err
	}
	var operations []points.Operation
	if opts.command == commandCrashes {
		if operations, err = points.Select(opts.names); err != nil {
			return false, err
		}
	}
	plan, err := planMatrix(opts)
	if err != nil {
		return false, err
	}
	binary, cleanup, err := prepareBinary(ctx, opts.binary, selected, stdout)
	if err != nil {
		return false, err
	}
	defer cleanup()

	children := runner.Runner{Binary: binary, CPULimit: opts.cpuLimit}
	s := simulator{options: opts, play: children.Run, stdout: stdout}
	switch {
	case opts.command == commandMutants:
		return s.findMutants(ctx, selected)
	case opts.command == commandCrashes:
		return s.playCrashPoints(ctx, operations)
	case opts.command == commandMatrix:
		return s.playMatrix(ctx, plan)
	case opts.printStory:
		text, err := children.Generate(ctx, opts.seed, opts.theme)
		fmt.Fprint(stdout, text)
		return false, err
	case opts.command == commandReplay:
		return s.replay(ctx)
	}
	return s.playSeeds(ctx)
}
