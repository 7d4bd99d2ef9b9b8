package swarm

import (
	"context"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func reconnectCommand() command.Spec {
	return command.Spec{
		Name: "reconnect", Args: "HOST[:PORT]", Usage: "Reconnect this node to a manager that has a new IP address",
		Arity: command.One, Run: runReconnect,
		Examples: reconnectExamples,
	}
}

func runReconnect(ctx context.Context, cli *command.CLI, in command.Input) error {
	request := endpoint.ReconnectRequest{Addr: in.Args[0]}
	if err := cli.Cluster().Reconnect(ctx, request); err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, "This node is connected to its swarm.")
	return nil
}

// reconnectAddress returns the address to pass to "swarm reconnect" in order to reach the manager that the
// client is connected to.
func reconnectAddress(ctx context.Context, cli *command.CLI) string {
	id, err := cli.NodeID(ctx, "self")
	if err != nil {
		return "ADDRESS"
	}
	// Use the manager's own address. The address in the "swarm join" command is not suitable, because it may
	// belong to a relay node that has also lost its connection to this manager.
	node, _, err := cli.Client.NodeInspectWithRaw(ctx, id)
	if err != nil || node.ManagerStatus == nil {
		return "ADDRESS"
	}
	return node.ManagerStatus.Addr
}

// describeUnreachable prints instructions for reconnecting the nodes that a restored manager cannot reach.
func describeUnreachable(p *format.Page, nodes []string, addr string) {
	p.Line("")
	p.Line("This manager cannot reach %d %s: %s.", len(nodes), format.Plural(len(nodes), "node"), strings.Join(nodes, ", "))
	p.Line("A node behind NAT finds this manager only through a relay, or if the IP address or DNS name that the node used to " +
		"join points to this manager.")
	p.Line("Run this command on each of these nodes that is running but stays Down. The node keeps its ID, labels, tasks and volumes:")
	p.Line("")
	p.Line("    shoal swarm reconnect %s", addr)
	p.Line("")
}
