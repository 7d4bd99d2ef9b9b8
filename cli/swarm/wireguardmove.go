package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	movePoll = 250 * time.Millisecond
	// moveManagerTimeout is how long the managers may be unresponsive during the switch to WireGuard, in which each
	// manager restarts once. moveReportDelay is how long the switch must be waiting for the same reason before that
	// reason is printed.
	moveManagerTimeout, moveReportDelay = time.Minute, 5 * time.Second
)

var errNoNetwork = errors.New("the manager that responded reports no WireGuard network")

// moveToWireGuard switches an existing cluster to a WireGuard network, and waits until all nodes have joined
// that network.
func moveToWireGuard(ctx context.Context, cli *command.CLI, f flags.Set) error {
	for _, name := range updateFlags().Names() {
		if f.Changed(name) && !slices.Contains(wireGuardFlags().Names(), name) {
			return fmt.Errorf("--wireguard cannot be combined with --%s: run a separate command for each", name)
		}
	}
	// Flag defaults are not sent, because they could conflict with the network that an earlier call configured.
	var asked api.Underlay
	if f.Changed("wireguard-pool") {
		asked.Pool = flags.Get[netip.Prefix](f, "wireguard-pool")
	}
	if f.Changed("wireguard-port") {
		asked.Port = flags.Get[uint16](f, "wireguard-port")
	}
	if err := cli.Cluster().MoveToWireGuard(ctx, asked); err != nil {
		return err
	}
	return followMove(ctx, cli)
}

func followMove(ctx context.Context, cli *command.CLI) error {
	var (
		last     *api.UnderlayInfo
		answered = time.Now()
		since    time.Time // The time at which the reason why the switch to WireGuard is waiting (last.Waiting) last changed.
		said     string
	)
	for ; ; notify.Sleep(ctx, movePoll) {
		cluster, err := client.GetDocker[api.Swarm](ctx, cli.Cluster(), "/swarm")
		if err != nil || cluster.WireGuard == nil {
			if ctx.Err() != nil || time.Since(answered) > moveManagerTimeout {
				return fmt.Errorf("the move to WireGuard continues in the background; run this command again to see its progress: %w", cmp.Or(err, ctx.Err(), errNoNetwork))
			}
			continue
		}
		now := cluster.WireGuard
		if answered = time.Now(); last == nil {
			if last = now; now.Moving {
				fmt.Fprintln(cli.Out, "Moving the nodes to the WireGuard network, one at a time. Their tasks keep running.")
			}
			since = answered
		}
		for _, name := range last.Outside {
			if !slices.Contains(now.Outside, name) {
				fmt.Fprintf(cli.Out, "%s has moved to the WireGuard network.\n", name)
			}
		}
		if now.Waiting != last.Waiting {
			since = answered
		}
		if last = now; now.Waiting != said && now.Waiting != "" && answered.Sub(since) > moveReportDelay {
			said = now.Waiting
			fmt.Fprintf(cli.Out, "Waiting for %s\n", said)
		}
		if !now.Moving {
			fmt.Fprintf(cli.Out, "The nodes are connected by WireGuard, on UDP port %d. They listen on all their IP addresses; "+
				"\"shoal node ls --paths\" shows the network paths between them.\n", now.Port)
			return nil
		}
	}
}
