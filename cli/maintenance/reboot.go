package maintenance

import (
	"context"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// RebootCommand returns "shoal node reboot".
func RebootCommand() command.Spec {
	return command.Spec{
		Name: "reboot", Args: "[NODE...]", Usage: "Drain, reboot and reactivate nodes, one at a time",
		Arity: command.AnyNumber, Run: runReboot,
		Flags: append(runFlags(),
			flags.Bool("all", "", "Reboot all nodes"),
			flags.Bool("allow-manager-outage", "", "With one or two managers, accept that the swarm has no quorum while a manager reboots"),
			flags.Bool("if-required", "", "Reboot only the nodes whose updates require a reboot"),
		),
		Examples: []command.Example{
			{Purpose: "Reboot one node", Command: "shoal node reboot node2"},
			{Purpose: "Show which services a reboot of all nodes would interrupt", Command: "shoal node reboot --all --dry-run"},
			{Purpose: "Reboot the nodes that have a new kernel", Command: "shoal node reboot --all --if-required"},
		},
	}
}

func runReboot(ctx context.Context, cli *command.CLI, in command.Input) error {
	request := api.RebootRequest{
		MaintenanceOptions: dryRunOptions(in),
		All:                in.Bool("all"),
		IfRequired:         in.Bool("if-required"),
		AllowManagerOutage: in.Bool("allow-manager-outage"),
	}
	for _, name := range in.Args {
		node, err := cli.NodeID(ctx, name)
		if err != nil {
			return err
		}
		request.Nodes = append(request.Nodes, node)
	}
	plan, err := cli.Cluster().RebootNodes(ctx, request)
	if err != nil {
		return err
	}
	if yes, err := approve(cli, in, "Reboot", plan); !yes {
		return err
	}
	// Only the nodes that the user has seen may reboot, even if others have joined meanwhile.
	request.DryRun, request.All, request.Nodes = false, false, nil
	for _, n := range plan.Nodes {
		request.Nodes = append(request.Nodes, n.NodeID)
	}
	if plan, err = cli.Cluster().RebootNodes(ctx, request); err != nil {
		return err
	}
	return afterStart(ctx, cli, in, plan)
}
