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

	"shoal/cli"
	"shoal/cli/nodeadd"
	"shoal/cli/swarmimport"
	"shoal/cluster/lib/build"
	"shoal/cluster/lib/release"
	"shoal/internal/daemon"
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
		Daemon: func(ctx context.Context, c cli.DaemonConfig) error {
			return daemon.Run(ctx, daemon.Config(c))
		},
		WireGuard:   daemon.ServeWireGuard,
		Router:      daemon.ServeRouter,
		Sockets:     daemon.HoldSockets,
		Watchdog:    daemon.WatchLeases,
		Upgrade:     daemon.InstallUpgrade,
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
