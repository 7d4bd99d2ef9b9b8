package network

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
)

func maintenanceCommand() command.Spec {
	return command.Spec{
		Name: "maintenance", Args: "on|off STACK|SERVICE", Arity: command.Two, Run: runMaintenance,
		Usage: "Turn maintenance mode on or off: visitors get status 503 and a message, and no task is restarted",
		Flags: flags.Set{
			flags.Many("allow", "", "list", "IP addresses or subnets of clients that still reach the tasks", api.ParseSubnets),
			flags.Text("message", "m", "Message for visitors"),
			flags.Duration("retry-after", "Time after which clients should try again (header Retry-After)").WithDefault("1m"),
		},
		Examples: []command.Example{
			{
				Purpose: "Close a stack for everyone except your office",
				Command: `shoal http maintenance on --message "Back at 14:00 UTC" --allow 192.0.2.7 shop`,
			},
			{Purpose: "Open the stack again", Command: "shoal http maintenance off shop"},
		},
	}
}

func runMaintenance(ctx context.Context, cli *command.CLI, in command.Input) error {
	mode, name := in.Args[0], in.Args[1]
	var err error
	switch {
	case mode == "on":
		err = cli.Cluster().BeginHTTPMaintenance(ctx, name, api.HTTPMaintenance{
			Message:    in.Text("message"),
			RetryAfter: int(math.Ceil(flags.Get[time.Duration](in.Set, "retry-after").Seconds())),
			Allow:      slices.Concat(flags.Get[[][]netip.Prefix](in.Set, "allow")...),
		})
	case mode != "off":
		return fmt.Errorf(`the first argument is %q, and must be on or off, as in "shoal http maintenance on shop"`, mode)
	case in.AnyChanged("allow", "message", "retry-after"):
		return fmt.Errorf(`--allow, --message and --retry-after belong to "shoal http maintenance on %s"`, name)
	default:
		err = cli.Cluster().EndHTTPMaintenance(ctx, name)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(cli.Out, "Maintenance mode of %s is %s.\n", name, mode)
	return nil
}
