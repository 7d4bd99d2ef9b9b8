package swarm

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
)

// joinAddress is the network address at which new nodes reach a manager.
type joinAddress struct {
	addr   string
	ipv6   netip.AddrPort // zero if addr is already an IPv6 address, or if the manager has no IPv6 address
	public string         // the address for hosts in other networks, if that is not addr
}

// joinAddressOf returns the address to print in a manager's join command. This is the manager's own address,
// unless that address is private and another node in the cluster's WireGuard network has a public address.
func joinAddressOf(manager swarm.Node, cluster api.Swarm) joinAddress {
	j := joinAddress{addr: manager.ManagerStatus.Addr}
	at, err := netip.ParseAddrPort(j.addr)
	// On a cluster without WireGuard, the address that a manager advertises equals the IP address of its
	// node, so the advertised address is not treated as private.
	private := err == nil && !api.Public(at.Addr()) && at.Addr().String() != manager.Status.Addr
	if private && cluster.WireGuard != nil && cluster.WireGuard.PublicAddr != "" {
		j.addr = cluster.WireGuard.PublicAddr
	}
	if shown, _ := netip.ParseAddrPort(j.addr); shown.Addr().Is4() {
		j.ipv6 = cluster.ManagersIPv6[manager.ID]
	}
	if cluster.WireGuard != nil {
		j.public = PublicJoinAddress(manager)
	}
	return j
}

// PublicJoinAddress returns a manager's port at its public IP address, or "" if it has none besides the advertised one.
func PublicJoinAddress(manager swarm.Node) string {
	at, err := netip.ParseAddrPort(manager.ManagerStatus.Addr)
	public := api.PublicAddrOf(manager.Spec.Labels)
	if err != nil || !public.IsValid() || public == at.Addr() {
		return ""
	}
	return netip.AddrPortFrom(public, at.Port()).String()
}

// JoinAddresses returns the address at which new nodes reach a manager, followed by its address for hosts without
// IPv4, if it has one.
func JoinAddresses(manager swarm.Node, cluster api.Swarm) []string {
	j := joinAddressOf(manager, cluster)
	if j.ipv6.IsValid() {
		return []string{j.addr, j.ipv6.String()}
	}
	return []string{j.addr}
}

// print shows the command that joins a node to the swarm. Scripts extract this command from standard output
// by its words or by its line number, so the hint with the IPv6 address goes to standard error. The IPv6
// address is quoted for the shell.
func (j joinAddress) print(cli *command.CLI, role, token string) {
	fmt.Fprintf(cli.Out, "To add a %s to this swarm, run the following command:\n\n    shoal swarm join --token %s %s\n\n", role, token, j.addr)
	if j.ipv6.IsValid() {
		fmt.Fprintf(cli.Err, "On a host without IPv4, use the address %q instead.\n", j.ipv6)
	}
	if j.public != "" {
		fmt.Fprintf(cli.Err, "On a host in another network, use the address %q instead.\n", j.public)
	}
}

// printJoinCommand prints the command that joins another host to the swarm.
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

// ownJoinAddress returns the join address of the manager that the client is connected to.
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
		cluster, err = client.GetDocker[api.Swarm](ctx, cli.Cluster(), "/swarm")
	}
	return node, cluster, err
}
