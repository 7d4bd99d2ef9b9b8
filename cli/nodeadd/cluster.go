package nodeadd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
)

// cluster is the cluster that the hosts belong to, or will belong to.
type cluster struct {
	name    string         // the host or address through which it is reached
	manager *client.Client // nil until the cluster exists
	swarm   api.Swarm
	nodes   []swarm.Node
}

// read updates the cluster's settings and nodes.
func (c *cluster) read(ctx context.Context) (err error) {
	if c.swarm, err = client.GetDocker[api.Swarm](ctx, c.manager, "/swarm"); err != nil {
		return err
	}
	c.nodes, err = c.listNodes(ctx)
	return err
}

func (c *cluster) listNodes(ctx context.Context) ([]swarm.Node, error) {
	return client.GetDocker[[]swarm.Node](ctx, c.manager, "/nodes")
}

// checkNoMaintenance returns an error if the cluster is restarting nodes itself. Together with an upgrade over SSH,
// that could stop two managers at once.
func (c *cluster) checkNoMaintenance(ctx context.Context) error {
	status, err := c.manager.Maintenance(ctx)
	switch {
	case errdefs.IsNotFound(err): // A single server that is upgraded directly may be too old to have such runs.
	case err != nil:
		return fmt.Errorf("check for a running upgrade or reboot: %w", err)
	case status.Run.IsRunning():
		return errors.New(`the cluster is upgrading or rebooting nodes: wait with "shoal swarm maintenance --wait"`)
	}
	return nil
}

// findCluster chooses the cluster: that of a manager among the hosts, or else the one that other commands would use.
// Only if there is neither, the first host creates one.
func (o *operation) findCluster(ctx context.Context) error {
	hasCurrent := !o.newCluster && hasCurrentCluster(ctx, o.cli)
	managers := o.managerHosts()
	switch {
	case len(managers) > 0:
		if err := o.useClusterOf(ctx, managers[0]); err != nil {
			return err
		}
		if hasCurrent && o.loginName == "" {
			return nil
		}
		return o.planLogin(managers[0])
	case hasCurrent:
		return o.useCurrentCluster(ctx)
	}
	o.cluster.name = o.hosts[0].String()
	if o.expectsWireGuard() {
		o.cluster.swarm.WireGuard = &api.UnderlayInfo{}
	}
	return o.planLogin(o.hosts[0])
}

// expectsWireGuard reports whether a new cluster will have a WireGuard network, so that the plan checks and names the
// right ports. Without the flag, the daemon of the first host decides.
func (o *operation) expectsWireGuard() bool {
	if o.isWireGuardChosen {
		return o.wireGuard
	}
	address, err := netip.ParseAddr(o.firstAddress())
	return err == nil && api.Public(address)
}

func (o *operation) useClusterOf(ctx context.Context, manager *host) error {
	o.cluster = cluster{name: manager.String(), manager: manager.api()}
	if err := o.cluster.read(ctx); err != nil {
		return manager.wrap(err)
	}
	if o.newCluster || !o.cli.NamesDaemon() {
		return nil
	}
	named, err := client.GetDocker[api.Swarm](ctx, o.cli.Cluster(), "/swarm")
	if err != nil {
		return errors.New(o.cli.Explain(err))
	}
	if named.ID != o.cluster.swarm.ID {
		return fmt.Errorf("%s is a manager of another cluster than the one at %s", manager, o.cli.Host())
	}
	return nil
}

func (o *operation) useCurrentCluster(ctx context.Context) error {
	if o.loginName != "" {
		return fmt.Errorf("--name %s: a new login needs --new-cluster, or a manager among the hosts", o.loginName)
	}
	o.cluster = cluster{name: o.cli.Host(), manager: o.cli.Cluster()}
	if err := o.cluster.read(ctx); err != nil {
		return fmt.Errorf("read the cluster at %s: %s\nChoose a cluster with --context, or create one with --new-cluster",
			o.cluster.name, o.cli.Explain(err))
	}
	if o.cluster.swarm.JoinTokens.Worker == "" {
		return fmt.Errorf("adding nodes to the cluster at %s requires the admin role", o.cluster.name)
	}
	return nil
}

// hasCurrentCluster reports whether the user may mean an existing cluster. One that does not answer counts, too:
// an outage must not lead to a second cluster.
func hasCurrentCluster(ctx context.Context, cli *command.CLI) bool {
	if cli.NamesDaemon() || len(login.Names()) > 0 {
		return true
	}
	if !command.HasLocalDaemon() {
		return false
	}
	local, err := swarmInfo(ctx, cli.Cluster())
	return err != nil || local.LocalNodeState != swarm.LocalNodeStateInactive
}
