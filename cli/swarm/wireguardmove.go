package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/internal/api"
	"shoal/internal/notify"
)

const (
	movePoll = 250 * time.Millisecond
	// moveAway is how long managers may not answer: each restarts once. moveQuiet is how long a reason to wait
	// may last without being worth a line.
	moveAway, moveQuiet = time.Minute, 5 * time.Second
)

var errNoNetwork = errors.New("the manager that answers knows of no WireGuard network")

// moveToWireGuard moves an existing cluster to a WireGuard network, and waits until all nodes are in it.
func moveToWireGuard(ctx context.Context, cli *command.CLI, f flags.Set) error {
	for _, name := range updateFlags().Names() {
		if f.Changed(name) && !slices.Contains(wireGuardFlags().Names(), name) {
			return fmt.Errorf("--wireguard and --%s need a command each", name)
		}
	}
	if _, err := wireGuard(f); err != nil {
		return err
	}
	if !f.Bool("wireguard") {
		return errors.New("--wireguard=false: a WireGuard network cannot be turned off; a swarm has one only if it has asked for it")
	}
	var asked api.Underlay // defaults must not contradict the network of an earlier call
	if f.Changed("wireguard-pool") {
		asked.Pool = flags.Get[netip.Prefix](f, "wireguard-pool")
	}
	if f.Changed("wireguard-port") {
		asked.Port = flags.Get[uint16](f, "wireguard-port")
	}
	if err := cli.Ask(ctx, http.MethodPost, api.PathWireGuard, asked, nil); errdefs.IsNotFound(err) {
		return errors.New("the managers do not know --wireguard: upgrade all nodes first")
	} else if err != nil {
		return err
	}
	return followMove(ctx, cli)
}

func followMove(ctx context.Context, cli *command.CLI) error {
	var (
		last     *api.UnderlayInfo
		answered = time.Now()
		since    time.Time // of last.Waiting
		said     string
	)
	for ; ; notify.Sleep(ctx, movePoll) {
		var cluster api.Swarm
		if err := cli.Ask(ctx, http.MethodGet, "/swarm", nil, &cluster); err != nil || cluster.WireGuard == nil {
			if ctx.Err() != nil || time.Since(answered) > moveAway {
				return fmt.Errorf("the move goes on; this command shows again how far it is: %w", cmp.Or(err, ctx.Err(), errNoNetwork))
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
				fmt.Fprintf(cli.Out, "%s has moved.\n", name)
			}
		}
		if now.Waiting != last.Waiting {
			since = answered
		}
		if last = now; now.Waiting != said && now.Waiting != "" && answered.Sub(since) > moveQuiet {
			said = now.Waiting
			fmt.Fprintf(cli.Out, "Waiting for %s\n", said)
		}
		if !now.Moving {
			fmt.Fprintf(cli.Out, "The nodes are connected by WireGuard, on UDP port %d. They listen on all their addresses; \"shoal node ls --paths\" shows their paths.\n", now.Port)
			return nil
		}
	}
}
