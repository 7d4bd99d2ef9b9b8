package clusterapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// An existing cluster migrates to a WireGuard network in three steps. The progress is recorded in the store.
//	1. Every node gets a WireGuard device and an IP address in the WireGuard network, and accepts packets from both the old and the new IP addresses of other nodes.
//	2. One node at a time switches to its new IP address, as soon as it can reach all other nodes over WireGuard.
//	3. The nodes stop accepting packets from outside the WireGuard network.

const (
	moveAgain = time.Second
	// migrationPropagationDelay is how long the leader waits for all nodes to learn that the last node has switched to the
	// WireGuard network.
	migrationPropagationDelay = 3 * time.Second
)

// StartMove starts migrating a cluster to a WireGuard network. It does nothing if the cluster already has the
// requested network.
func StartMove(ctx context.Context, c *control.Control, asked api.Underlay) error {
	u, err := NewUnderlay(&asked)
	if err != nil {
		return err
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		if has := cl.Underlay; has.On() {
			if cmp.Or(asked.Pool, has.Pool).Masked() != has.Pool || cmp.Or(asked.Port, has.Port) != has.Port {
				return control.Invalid("the WireGuard network of this swarm has pool %s and port %d, which cannot be changed", has.Pool, has.Port)
			}
			return nil
		}
		if err := checkMove(&tx.View, u); err != nil {
			return err
		}
		cl = api.Clone(cl)
		cl.Underlay, cl.LastNodeAddr = u, u.Pool.Addr()
		cl.Spec.Labels = maps.Clone(cl.Spec.Labels) // The clone shares its labels with the stored cluster.
		delete(cl.Spec.Labels, api.WireGuardLabel)
		for _, n := range slices.Collect(tx.Nodes.All()) {
			cl.LastNodeAddr = cl.LastNodeAddr.Next()
			if !u.Pool.Contains(cl.LastNodeAddr.Next()) {
				return control.Invalid("--wireguard-pool %s: too small for %d nodes", u.Pool, tx.Nodes.Len())
			}
			at, _ := netip.ParseAddrPort(n.Addr)
			former, _ := netip.ParseAddr(n.DataPath)
			n = api.Clone(n)
			n.Underlay = api.NodeUnderlay{Addr: cl.LastNodeAddr, Endpoints: u.UsableEndpoints([]netip.AddrPort{at}), Former: former, Step: api.MovePrepare}
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return tx.Put(cl)
	})
}

// checkMove returns an error if the managers know of a reason why the cluster cannot migrate to the given
// WireGuard network.
func checkMove(v *store.View, u api.Underlay) error {
	cl := v.Cluster()
	if err := checkUnderlay(u, cl.Pools(), cl.DataPathPort); err != nil {
		return err
	}
	for n := range v.Networks.All() {
		for _, s := range n.Subnets {
			if s.Prefix.Overlaps(u.Pool) {
				return control.Invalid("--wireguard-pool %s overlaps subnet %s of network %s: choose a different pool", u.Pool, s.Prefix, n.Spec.Name)
			}
		}
	}
	for n := range v.Nodes.All() {
		if why := whyNodeCannotMigrate(n, u); why != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("node %s cannot move to a WireGuard network: %s", control.NodeName(v, n.ID), why))
		}
	}
	return nil
}

func whyNodeCannotMigrate(n *api.Node, u api.Underlay) string {
	at, _ := netip.ParseAddrPort(n.Addr)
	dataPath, _ := netip.ParseAddr(n.DataPath)
	overlap := slices.IndexFunc(n.Ranges, func(r api.Range) bool { return r.Forbids(u.Pool) })
	switch {
	case n.Status.State != swarm.NodeStateReady:
		return `the node is not ready: start it, or remove it with "shoal node rm"`
	case n.Networkless != "":
		return n.Networkless
	// The node's tunnel would still be identified by its old IP address, which another node shares.
	case n.Conflicts.SharesAddress:
		return fmt.Sprintf(
			`its data path address %s is also used by another node: run "shoal swarm leave" on the node and "shoal node rm" on a manager, repeat this command, and then join the node again`,
			n.DataPath,
		)
	case !dataPath.Is4():
		return fmt.Sprintf(
			`the node's tunnels use IPv6 (%s) and cannot switch to the IPv4 addresses of the WireGuard network while they are running: run "shoal swarm leave" on the node and "shoal node rm" on a manager, repeat this command, and then join the node again`,
			n.DataPath,
		)
	case at.Port() == u.Port:
		return fmt.Sprintf("the node already listens on port %d: choose another --wireguard-port", u.Port)
	case overlap >= 0:
		return fmt.Sprintf("the node uses %s, which overlaps %s: choose another --wireguard-pool", n.Ranges[overlap], u.Pool)
	}
	return ""
}

func awaitsWireGuardMigration(n *api.Node) bool { return n.Underlay.Step != "" && !n.Inside() }

func describeMove(v *store.View, info *api.UnderlayInfo) {
	for n := range v.Nodes.All() {
		info.Moving = info.Moving || n.Underlay.Step != ""
		if awaitsWireGuardMigration(n) {
			info.Outside = append(info.Outside, control.NodeName(v, n.ID))
		}
	}
	if n := nextToMove(v, ""); n != nil && n.Underlay.Problem != "" {
		info.Waiting = fmt.Sprintf("node %s: %s", control.NodeName(v, n.ID), n.Underlay.Problem)
	}
}

// nextToMove returns the next node to switch to the WireGuard network, or nil if all nodes have switched. The
// leader switches last, so that only one leader election is needed.
func nextToMove(v *store.View, leader string) *api.Node {
	nodes := slices.DeleteFunc(slices.Collect(v.Nodes.All()), func(n *api.Node) bool { return !awaitsWireGuardMigration(n) })
	if len(nodes) == 0 {
		return nil
	}
	rank := func(n *api.Node) int {
		return slices.Index([]bool{n.Underlay.Step == api.MoveNow, n.Underlay.Problem != "", n.ID != leader, true}, true)
	}
	return slices.MinFunc(nodes, func(a, b *api.Node) int { return rank(a) - rank(b) })
}

// moveProblem returns the reason why a node must not switch to the WireGuard network yet, based on its
// WireGuard connections to the other nodes. It returns "" if the node can switch.
func moveProblem(v *store.View, n *api.Node, paths api.NodePaths) string {
	if paths.Status == nil {
		return cmp.Or(paths.Error, "the node does not respond")
	}
	for other := range v.Nodes.All() {
		reached := slices.ContainsFunc(paths.Status.Paths, func(p api.Path) bool {
			return p.To == other.Underlay.Addr && p.Kind != api.PathNone && p.Kind != api.PathIdle
		})
		if name := control.NodeName(v, other.ID); other.Status.State != swarm.NodeStateReady {
			return fmt.Sprintf(`node %s is not ready: start it, or remove it with "shoal node rm"`, name)
		} else if !reached && other.ID != n.ID {
			return fmt.Sprintf(`the node cannot reach node %s over WireGuard: run "shoal doctor" on both nodes`, name)
		}
	}
	return ""
}

// MoveNodes performs the migration to a WireGuard network that StartMove started, until ctx is canceled. It
// runs on the leader.
func MoveNodes(ctx context.Context, c *control.Control) error {
	var settled time.Time
	// Watch only the cluster object. Node objects change too often to scan all nodes on every change.
	return c.Store.RunOnChange(ctx, func() time.Duration {
		v := c.View()
		if cl := v.Cluster(); cl == nil || !cl.Underlay.On() ||
			!slices.ContainsFunc(slices.Collect(v.Nodes.All()), func(n *api.Node) bool { return n.Underlay.Step != "" }) {
			return 0
		}
		var err error
		if n := nextToMove(v, c.Members.Leader()); n != nil {
			err = moveNode(ctx, c, n)
		} else if settled = cmp.Or(settled, time.Now().Add(migrationPropagationDelay)); time.Now().After(settled) {
			err = endMove(ctx, c)
		}
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot continue the migration to the WireGuard network; retrying", zap.Error(err))
		}
		return moveAgain
	}, api.KindCluster)
}

// moveNode tells a node to switch to the WireGuard network, or records why the node cannot switch or has not
// switched yet.
func moveNode(ctx context.Context, c *control.Control, n *api.Node) error {
	step, problem := n.Underlay.Step, ""
	if step == api.MovePrepare {
		if problem = moveProblem(c.View(), n, c.Paths.NodePaths(ctx, []string{n.ID}, true)[n.ID]); problem == "" {
			step = api.MoveNow
		}
	} else if n.Status.State != swarm.NodeStateReady {
		problem = `the node is down: start it, or remove it with "shoal node rm"`
	} else {
		problem = "the node was told to move to the WireGuard network but has not done so yet; see its daemon's log for the reason"
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(n.ID)
		if !ok || n.Underlay.Step == step && n.Underlay.Problem == problem {
			return nil
		}
		n = api.Clone(n)
		n.Underlay.Step, n.Underlay.Problem = step, problem
		return tx.Put(n)
	})
}

func endMove(ctx context.Context, c *control.Control) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		for _, n := range slices.Collect(tx.Nodes.All()) {
			n = api.Clone(n)
			n.Underlay.Step, n.Underlay.Problem = "", ""
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return nil
	})
}
