//go:build !linux

package daemon

import (
	"context"
	"errors"

	"shoal/internal/api"
	"shoal/internal/doctor"
)

// ServeWireGuard returns an error: a node needs Linux.
func ServeWireGuard(context.Context, string) error {
	return errors.New("this is for Linux")
}

// ServeRouter returns an error, too.
func ServeRouter(context.Context, string) error {
	return errors.New("this is for Linux")
}

// HoldSockets returns an error, too.
func HoldSockets(context.Context, string) error {
	return errors.New("this is for Linux")
}

// WatchLeases returns an error, too.
func WatchLeases(string) error {
	return errors.New("this is for Linux")
}

// Examine returns an error, too.
func Examine(context.Context, string, string) ([]doctor.Finding, error) {
	return nil, errors.New("this is for Linux")
}

// Run returns an error: a node needs Linux. The client works on every system.
func Run(context.Context, Config) error {
	return errors.New(`"shoal daemon" runs on Linux only; use --host to reach a node from here`)
}

// Checks returns none: what they check is moved by nodes.
func Checks() ObjectChecks { return ObjectChecks{} }

// FetchCommit returns an error: managers do that.
func FetchCommit(context.Context, api.GitFetch) (api.GitCommit, error) {
	return api.GitCommit{}, errors.New("this is for Linux")
}

// EnterCommit returns an error, too.
func EnterCommit(string) (string, error) { return "", errors.New("this is for Linux") }
