package daemon

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"

	"shoal/internal/api"
	"shoal/network/netkit"
)

// A daemon that may not change the host's network only gets tasks that need no cluster
// network. Published ports work on its node as on any other: it forwards clients to
// nodes with tasks.

// networkless returns why this node cannot have cluster networks, or "".
func networkless() string {
	if !netkit.Capable(unix.CAP_NET_ADMIN) {
		return "its daemon runs without CAP_NET_ADMIN"
	}
	return ""
}

// checkNoLeftovers returns an error on a host where a daemon with CAP_NET_ADMIN has
// run. Its rules would still send clients to tasks that have moved, bypassing this
// daemon, and stale routes to tasks could not be removed.
func checkNoLeftovers() error {
	names, err := netkit.LeftoverInterfaces()
	if err != nil {
		return err
	}
	if len(names) > 0 {
		return fmt.Errorf("the cluster's networks are on this host (%s), and without CAP_NET_ADMIN the daemon can neither change nor remove them: "+
			"start it with CAP_NET_ADMIN; to have it without, \"shoal swarm leave\" then, or restart the host", strings.Join(names, ", "))
	}
	return nil
}

// network connects tasks with each other.
type network interface {
	DropUntilConfigured() error
	Set(ctx context.Context, s *api.NodeState) error
	Run(ctx context.Context) error
	Clear(ctx context.Context) error
	Differences() ([]string, error)
	Closed(task netip.Addr) error
	WireGuard() api.WireGuard
	WireGuardChanged() <-chan struct{}
	RotateKeys(ctx context.Context) error
	OpenUnderlay(ctx context.Context, nodePort, tunnelPort uint16) error
}

// nameServer answers DNS queries of containers.
type nameServer interface {
	Set(s *api.NodeState)
	Mute(nodeID string, mute bool)
	Run(ctx context.Context) error
	Clear() error
	Problem() string
}

// Stubs for nodes without networks.
type (
	noNetwork    struct{}
	noNameServer struct{}
)

func (noNetwork) DropUntilConfigured() error                         { return nil }
func (noNetwork) Set(context.Context, *api.NodeState) error          { return nil }
func (noNetwork) Run(ctx context.Context) error                      { return rest(ctx) }
func (noNetwork) Clear(context.Context) error                        { return nil }
func (noNetwork) Differences() ([]string, error)                     { return nil, nil }
func (noNetwork) Closed(netip.Addr) error                            { return nil }
func (noNetwork) WireGuard() api.WireGuard                           { return api.WireGuard{} }
func (noNetwork) WireGuardChanged() <-chan struct{}                  { return nil }
func (noNetwork) OpenUnderlay(context.Context, uint16, uint16) error { return nil }
func (noNetwork) RotateKeys(ctx context.Context) error               { return rest(ctx) }

func (noNameServer) Set(*api.NodeState)            {}
func (noNameServer) Mute(string, bool)             {}
func (noNameServer) Run(ctx context.Context) error { return rest(ctx) }
func (noNameServer) Clear() error                  { return nil }
func (noNameServer) Problem() string               { return "" }

// rest waits until ctx ends.
func rest(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}
