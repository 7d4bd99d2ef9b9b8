package swarm

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/internal/api"
)

// joinAddress is where new nodes reach a manager.
type joinAddress struct {
	addr string
	ipv6 netip.AddrPort // zero if addr is IPv6 itself, or the manager has none
}

// joinAddressOf returns the address for a join command that a manager prints: its own, unless that is
// private and the cluster has a WireGuard network in which another node has a public one.
func joinAddressOf(manager swarm.Node, cluster api.Swarm) joinAddress {
	j := joinAddress{addr: manager.ManagerStatus.Addr}
	at, err := netip.ParseAddrPort(j.addr)
	private := err == nil && !api.Public(at.Addr()) && at.Addr().String() != manager.Status.Addr // the same without WireGuard
	if private && cluster.WireGuard != nil && cluster.WireGuard.PublicAddr != "" {
		j.addr = cluster.WireGuard.PublicAddr
	}
	if shown, _ := netip.ParseAddrPort(j.addr); shown.Addr().Is4() {
		j.ipv6 = cluster.ManagersIPv6[manager.ID]
	}
	return j
}

// print shows the command that adds a node. Scripts cut that out of standard output, by its words or by the
// number of its line, so the IPv6 address goes to standard error. Its quotes are for the shell.
func (j joinAddress) print(cli *command.CLI, role, token string) {
	fmt.Fprintf(cli.Out, "To add a %s to this swarm, run the following command:\n\n    shoal swarm join --token %s %s\n\n", role, token, j.addr)
	if j.ipv6.IsValid() {
		fmt.Fprintf(cli.Err, "On a host without IPv4, use the address %q instead.\n", j.ipv6)
	}
}

// printJoinCommand prints the command that adds another host.
func printJoinCommand(ctx context.Context, cli *command.CLI, nodeID, role string) error {
	node, cluster, err := inspectWithSwarm(ctx, cli, nodeID)
	if err != nil || node.ManagerStatus == nil {
		return err
	}
	if token(cluster.Swarm, role) == "" {
		return errNoJoinTokens
	}
	joinAddressOf(node, cluster).print(cli, role, token(cluster.Swarm, role))
	return nil
}

// ownJoinAddress returns where nodes join by the manager that the client talks to.
func ownJoinAddress(ctx context.Context, cli *command.CLI) (joinAddress, error) {
	id, err := cli.NodeID(ctx, "self")
	if err != nil {
		return joinAddress{}, err
	}
	node, cluster, err := inspectWithSwarm(ctx, cli, id)
	if err != nil {
		return joinAddress{}, err
	}
	if node.ManagerStatus == nil {
		return joinAddress{}, fmt.Errorf("node %s is not a manager", id)
	}
	return joinAddressOf(node, cluster), nil
}

func inspectWithSwarm(ctx context.Context, cli *command.CLI, nodeID string) (node swarm.Node, cluster api.Swarm, err error) {
	if node, _, err = cli.Client.NodeInspectWithRaw(ctx, nodeID); err == nil {
		err = cli.Ask(ctx, http.MethodGet, "/swarm", nil, &cluster)
	}
	return node, cluster, err
}
