//go:build !linux

package daemon

import (
	"context"
	"errors"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

// ServeWireGuard returns an error, because a node requires Linux.
func ServeWireGuard(context.Context, string) error {
	return errors.New("this command runs on Linux only")
}

// ServeRouter returns an error, because the reverse proxy requires Linux.
func ServeRouter(context.Context, string) error {
	return errors.New("this command runs on Linux only")
}

// HoldSockets returns an error, because the daemon requires Linux.
func HoldSockets(context.Context, string) error {
	return errors.New("this command runs on Linux only")
}

// WatchLeases returns an error, because the lease watchdog requires Linux.
func WatchLeases(string) error {
	return errors.New("this command runs on Linux only")
}

// Examine returns an error, because the host checks require Linux.
func Examine(context.Context, string, string) ([]doctor.Finding, error) {
	return nil, errors.New("this command runs on Linux only")
}

// Run returns an error, because a node requires Linux. The client works on every operating system.
func Run(context.Context, Config) error {
	return errors.New(`"shoal daemon" runs on Linux only; use --host to reach a node from here`)
}

// Checks returns no validation functions, because importing a cluster requires a node, which runs only on Linux.
func Checks() ObjectChecks { return ObjectChecks{} }

// FetchCommit returns an error, because only managers fetch git commits, and they require Linux.
func FetchCommit(context.Context, api.GitFetch) (api.GitCommit, error) {
	return api.GitCommit{}, errors.New("this command runs on Linux only")
}

// EnterCommit returns an error, because deploying a git commit requires Linux.
func EnterCommit(string) (string, error) { return "", errors.New("this command runs on Linux only") }

// InstallUpgrade returns an error, because a node requires Linux.
func InstallUpgrade(context.Context, string) error {
	return errors.New("this command runs on Linux only")
}

// InstallSelf returns an error, because a node requires Linux.
func InstallSelf(context.Context, release.Installation, io.Writer) error {
	return errors.New("this command runs on Linux only")
}
