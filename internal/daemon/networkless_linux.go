package daemon

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// A daemon that is not allowed to change the host's network configuration only gets tasks that need no
// cluster network. Published ports still work on its node, because the daemon forwards clients to the nodes
// that run the tasks.

// networkless returns why this node cannot have cluster networks, or "".
func networkless() string {
	if !netkit.Capable(unix.CAP_NET_ADMIN) {
		return "its daemon runs without CAP_NET_ADMIN"
	}
	return ""
}

// checkNoLeftovers returns an error if an earlier daemon with CAP_NET_ADMIN has left network configuration on
// this host. The old rules would bypass this daemon and send clients to tasks that have moved, and this
// daemon could not remove the stale routes.
func checkNoLeftovers() error {
	names, err := netkit.LeftoverInterfaces()
	if err != nil {
		return err
	}
	if len(names) > 0 {
		return fmt.Errorf("this host still has the cluster's network interfaces (%s), and without CAP_NET_ADMIN the daemon can "+
			"neither change nor remove them: start the daemon with CAP_NET_ADMIN; "+
			"to run without it, first run \"shoal swarm leave\" with that capability, or restart the host", strings.Join(names, ", "))
	}
	return nil
}

// network is the overlay network that connects tasks with each other.
type network interface {
	DropUntilConfigured() error
	Set(ctx context.Context, s *api.NodeState) error
	Run(ctx context.Context) error
	Clear(ctx context.Context) error
	Differences() ([]string, error)
	Problem() string
	ProblemChanged() <-chan struct{}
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

// These are no-op implementations for nodes that do not support cluster networks.
type (
	noNetwork    struct{}
	noNameServer struct{}
)

func (noNetwork) DropUntilConfigured() error                         { return nil }
func (noNetwork) Set(context.Context, *api.NodeState) error          { return nil }
func (noNetwork) Run(ctx context.Context) error                      { return waitUntilCanceled(ctx) }
func (noNetwork) Clear(context.Context) error                        { return nil }
func (noNetwork) Differences() ([]string, error)                     { return nil, nil }
func (noNetwork) Problem() string                                    { return "" }
func (noNetwork) ProblemChanged() <-chan struct{}                    { return nil }
func (noNetwork) Closed(netip.Addr) error                            { return nil }
func (noNetwork) WireGuard() api.WireGuard                           { return api.WireGuard{} }
func (noNetwork) WireGuardChanged() <-chan struct{}                  { return nil }
func (noNetwork) OpenUnderlay(context.Context, uint16, uint16) error { return nil }
func (noNetwork) RotateKeys(ctx context.Context) error               { return waitUntilCanceled(ctx) }

func (noNameServer) Set(*api.NodeState)            {}
func (noNameServer) Mute(string, bool)             {}
func (noNameServer) Run(ctx context.Context) error { return waitUntilCanceled(ctx) }
func (noNameServer) Clear() error                  { return nil }
func (noNameServer) Problem() string               { return "" }

// waitUntilCanceled waits until ctx ends.
func waitUntilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}
