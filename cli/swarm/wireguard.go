package swarm

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
)

func wireGuardFlags() flags.Set {
	return flags.Set{
		flags.Bool("wireguard", "", "Encrypt all traffic between nodes with WireGuard, which also lets nodes be behind NAT. This is the "+
			"default of a new swarm on a public IP address; false allows unencrypted traffic between public IP addresses"),
		flags.Var("wireguard-pool", "", "subnet", "Subnet for the IP addresses of the nodes in the WireGuard network", wireGuardPool).WithDefault("198.19.0.0/17"),
		flags.Var("wireguard-port", "", "port", "UDP port of the WireGuard network", wireGuardPort).WithDefault("2378"),
	}
}

func wireGuardPool(s string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(s)
	if err != nil || !p.Addr().Is4() {
		return p, errors.New("must be an IPv4 subnet, such as 198.19.0.0/17")
	}
	return p, nil
}

func wireGuardPort(s string) (uint16, error) {
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil || n == 0 {
		return 0, errors.New("must be a port from 1 to 65535")
	}
	return uint16(n), nil
}

// wireGuard returns the WireGuard network that the flags request, or nil if they request none.
func wireGuard(f flags.Set) (*api.Underlay, error) {
	if f.Bool("wireguard") {
		return &api.Underlay{Pool: flags.Get[netip.Prefix](f, "wireguard-pool"), Port: flags.Get[uint16](f, "wireguard-port")}, nil
	}
	for _, name := range []string{"wireguard-pool", "wireguard-port"} {
		if f.Changed(name) {
			return nil, fmt.Errorf("--%s needs --wireguard", name)
		}
	}
	return nil, nil
}

// declinesWireGuard reports whether the flags have --wireguard=false.
func declinesWireGuard(f flags.Set) bool { return f.Changed("wireguard") && !f.Bool("wireguard") }

// initSwarm creates a cluster and returns the ID of this node. If network is not nil, the cluster gets that
// WireGuard network. Otherwise the daemon decides.
func initSwarm(ctx context.Context, cli *command.CLI, request swarm.InitRequest, network *api.Underlay) (id string, err error) {
	docker, err := cli.API()
	if err != nil {
		return "", err
	}
	if network == nil {
		return docker.SwarmInit(ctx, request)
	}
	id, err = client.PostDocker[string](ctx, cli.Cluster(), "/swarm/init", api.InitRequest{InitRequest: request, WireGuard: network})
	if err != nil {
		return "", err
	}
	cluster, err := client.GetDocker[api.Swarm](ctx, cli.Cluster(), "/swarm")
	if err != nil {
		return "", err
	}
	if cluster.WireGuard == nil {
		return "", errors.New(
			`the daemon does not support --wireguard, and has created a swarm without WireGuard: run "shoal swarm leave --force", upgrade and restart the daemon, and try again`,
		)
	}
	return id, nil
}

// explainWireGuard prints which ports and nodes must be reachable in a new cluster that has a WireGuard network.
func explainWireGuard(ctx context.Context, cli *command.CLI, nodeID string) error {
	node, cluster, err := inspectWithSwarm(ctx, cli, nodeID)
	if err != nil || node.ManagerStatus == nil || cluster.WireGuard == nil {
		return err
	}
	at, err := netip.ParseAddrPort(node.ManagerStatus.Addr)
	if err != nil {
		return fmt.Errorf("parse the address of this manager: %w", err)
	}
	fmt.Fprintf(
		cli.Out,
		"\nThe nodes are connected by WireGuard. Open %d/tcp and %d/udp on this machine; the other nodes need no open ports.\n",
		at.Port(),
		cluster.WireGuard.Port,
	)
	if !api.Public(at.Addr()) {
		fmt.Fprintf(cli.Out, "%s is a private address. Machines in other networks must join through a public IP address or DNS "+
			"name that forwards to these ports.\n"+
			"Managers may be behind NAT only if all nodes can reach another manager, or a node with the label %s=true.\n", at.Addr(), api.RelayLabel)
	}
	return nil
}
