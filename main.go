// Command shoal is a container orchestrator. The binary contains both the daemon that runs on every node and
// the command-line client.
package main

import (
	"cmp"
	"context"
	_ "embed"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/shoal-cluster/shoal/cli"
	"github.com/shoal-cluster/shoal/cli/nodeadd"
	"github.com/shoal-cluster/shoal/cli/swarmimport"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/daemon"
	"github.com/shoal-cluster/shoal/internal/footprint"
	_ "github.com/shoal-cluster/shoal/internal/startup" // makes the other packages initialize faster
)

// The linker sets the version, commit and build time; see the Makefile.
var version, commit, built string

var (
	//go:embed packaging/shoal.service
	unitFile string
	//go:embed packaging/sysctl.conf
	sysctlFile string
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	app := cli.App{
		Build: build.Of(cmp.Or(version, release.Number), commit, built),
		Daemon: longRunning(func(ctx context.Context, c cli.DaemonConfig) error {
			return daemon.Run(ctx, daemon.Config(c))
		}),
		WireGuard:   longRunning(daemon.ServeWireGuard),
		Router:      longRunning(daemon.ServeRouter),
		Sockets:     holdSockets,
		Watchdog:    daemon.WatchLeases, // It releases no memory, because it must act in time when memory is short.
		Upgrade:     daemon.InstallUpgrade,
		Install:     daemon.InstallSelf,
		FetchCommit: daemon.FetchCommit,
		EnterCommit: daemon.EnterCommit,
		Examine:     daemon.Examine,
		Checks:      swarmimport.Checks(daemon.Checks()),
		SystemFiles: nodeadd.SystemFiles{Unit: unitFile, Sysctl: sysctlFile},
	}
	code := app.Run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// longRunning wraps the main function of a process that alternates between work and rest.
func longRunning[T any](run func(context.Context, T) error) func(context.Context, T) error {
	return func(ctx context.Context, arg T) error {
		go footprint.ReleaseWhenIdle(ctx)
		return run(ctx, arg)
	}
}

func holdSockets(ctx context.Context, dir string) error {
	time.AfterFunc(time.Second, footprint.Release) // Once is enough: this process allocates next to nothing later.
	return daemon.HoldSockets(ctx, dir)
}
