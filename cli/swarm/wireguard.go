package swarm

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/internal/api"
)

func wireGuardFlags() flags.Set {
	return flags.Set{
		flags.Bool("wireguard", "", "Connect the nodes by WireGuard, so that they may be behind NAT"),
		flags.Var("wireguard-pool", "", "subnet", "Addresses of the nodes in the WireGuard network", wireGuardPool).WithDefault("198.19.0.0/17"),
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

// wireGuard returns the network that the flags ask for; nil if none.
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

// initSwarm creates a cluster, with a WireGuard network unless that is nil, and returns the node's ID.
func initSwarm(ctx context.Context, cli *command.CLI, request swarm.InitRequest, network *api.Underlay) (id string, err error) {
	client, err := cli.API()
	if err != nil {
		return "", err
	}
	if network == nil {
		return client.SwarmInit(ctx, request)
	}
	if err := cli.Ask(ctx, http.MethodPost, "/swarm/init", api.InitRequest{InitRequest: request, WireGuard: network}, &id); err != nil {
		return "", err
	}
	var cluster api.Swarm
	if err := cli.Ask(ctx, http.MethodGet, "/swarm", nil, &cluster); err != nil {
		return "", err
	}
	if cluster.WireGuard == nil {
		return "", errors.New(`the daemon does not know --wireguard, and has created a swarm without it: run "shoal swarm leave --force", upgrade and restart the daemon, and try again`)
	}
	return id, nil
}

// explainWireGuard says what must be reachable in a new cluster with a WireGuard network.
func explainWireGuard(ctx context.Context, cli *command.CLI, nodeID string) error {
	node, cluster, err := inspectWithSwarm(ctx, cli, nodeID)
	if err != nil || node.ManagerStatus == nil || cluster.WireGuard == nil {
		return err
	}
	at, err := netip.ParseAddrPort(node.ManagerStatus.Addr)
	if err != nil {
		return fmt.Errorf("address of this manager: %w", err)
	}
	fmt.Fprintf(cli.Out, "\nThe nodes are connected by WireGuard. Open %d/tcp and %d/udp on this machine; the others need no open port.\n", at.Port(), cluster.WireGuard.Port)
	if !api.Public(at.Addr()) {
		fmt.Fprintf(cli.Out, "%s is a private address. Machines elsewhere join by a public address or name that leads to these ports.\n"+
			"Managers may be behind NAT only if all nodes can reach another manager, or a node with the label %s=true.\n", at.Addr(), api.RelayLabel)
	}
	return nil
}
