package clusterapi

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
)

// An existing cluster moves to a WireGuard network in three steps, which are all in the store:
//  1. All nodes get an address inside and the device, and take packets from both addresses of the others.
//  2. One after the other, each node that reaches all others inside makes that address its own.
//  3. The nodes stop taking packets from outside.

const (
	moveAgain = time.Second
	// moveSettle is how long nodes have to learn that the last one has moved.
	moveSettle = 3 * time.Second
)

// StartMove begins to move a cluster to a WireGuard network. It does nothing if the cluster has that one.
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
				return control.Invalid("the WireGuard network of this swarm has pool %s and port %d, which cannot change", has.Pool, has.Port)
			}
			return nil
		}
		if err := checkMove(&tx.View, u); err != nil {
			return err
		}
		cl = api.Clone(cl)
		cl.Underlay, cl.LastNodeAddr = u, u.Pool.Addr()
		for _, n := range slices.Collect(tx.Nodes.All()) {
			if cl.LastNodeAddr = cl.LastNodeAddr.Next(); !u.Pool.Contains(cl.LastNodeAddr.Next()) {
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

// checkMove returns why a cluster cannot move to a network, as far as the managers know.
func checkMove(v *store.View, u api.Underlay) error {
	cl := v.Cluster()
	if err := checkUnderlay(u, cl.Pools(), cl.DataPathPort); err != nil {
		return err
	}
	for n := range v.Networks.All() {
		for _, s := range n.Subnets {
			if s.Prefix.Overlaps(u.Pool) {
				return control.Invalid("--wireguard-pool %s overlaps %s of network %s: choose another one", u.Pool, s.Prefix, n.Spec.Name)
			}
		}
	}
	for n := range v.Nodes.All() {
		if why := unfit(n, u); why != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("node %s cannot move to a WireGuard network: %s", control.NodeName(v, n.ID), why))
		}
	}
	return nil
}

func unfit(n *api.Node, u api.Underlay) string {
	at, _ := netip.ParseAddrPort(n.Addr)
	dataPath, _ := netip.ParseAddr(n.DataPath)
	overlap := slices.IndexFunc(n.Ranges, func(r api.Range) bool { return r.Forbids(u.Pool) })
	switch {
	case n.Status.State != swarm.NodeStateReady:
		return `it is not ready: start it, or remove it with "shoal node rm"`
	case !slices.Contains(n.Features, api.FeatureUnderlay):
		return "its shoal is too old: upgrade it"
	case n.Networkless != "":
		return n.Networkless
	case n.Conflicts.SharesAddress: // its former address would go on identifying its tunnel
		return fmt.Sprintf(`its data path address %s is that of another node: run "shoal swarm leave" there and "shoal node rm" here, repeat this command, and join it again`, n.DataPath)
	case !dataPath.Is4():
		return fmt.Sprintf(`its tunnels use IPv6 (%s), and cannot change to the IPv4 addresses inside while they run: run "shoal swarm leave" there and "shoal node rm" here, repeat this command, and join it again`, n.DataPath)
	case at.Port() == u.Port:
		return fmt.Sprintf("it listens on port %d: choose another --wireguard-port", u.Port)
	case overlap >= 0:
		return fmt.Sprintf("it uses %s, which overlaps %s: choose another --wireguard-pool", n.Ranges[overlap], u.Pool)
	}
	return ""
}

func outside(n *api.Node) bool { return n.Underlay.Step != "" && !n.Inside() }

func describeMove(v *store.View, info *api.UnderlayInfo) {
	for n := range v.Nodes.All() {
		info.Moving = info.Moving || n.Underlay.Step != ""
		if outside(n) {
			info.Outside = append(info.Outside, control.NodeName(v, n.ID))
		}
	}
	if n := nextToMove(v, ""); n != nil && n.Underlay.Problem != "" {
		info.Waiting = fmt.Sprintf("node %s: %s", control.NodeName(v, n.ID), n.Underlay.Problem)
	}
}

// nextToMove returns the node whose turn it is; nil if all have moved. The leader comes last, so that there is one election.
func nextToMove(v *store.View, leader string) *api.Node {
	nodes := slices.DeleteFunc(slices.Collect(v.Nodes.All()), func(n *api.Node) bool { return !outside(n) })
	if len(nodes) == 0 {
		return nil
	}
	rank := func(n *api.Node) int {
		return slices.Index([]bool{n.Underlay.Step == api.MoveNow, n.Underlay.Problem != "", n.ID != leader, true}, true)
	}
	return slices.MinFunc(nodes, func(a, b *api.Node) int { return rank(a) - rank(b) })
}

// moveProblem returns why a node must not move now, given its paths; "" if it may.
func moveProblem(v *store.View, n *api.Node, paths api.NodePaths) string {
	if paths.Status == nil {
		return cmp.Or(paths.Error, "it does not answer")
	}
	for other := range v.Nodes.All() {
		reached := slices.ContainsFunc(paths.Status.Paths, func(p api.Path) bool {
			return p.To == other.Underlay.Addr && p.Kind != api.PathNone && p.Kind != api.PathIdle
		})
		if name := control.NodeName(v, other.ID); other.Status.State != swarm.NodeStateReady {
			return fmt.Sprintf(`node %s is not ready: start it, or remove it with "shoal node rm"`, name)
		} else if !reached && other.ID != n.ID {
			return fmt.Sprintf(`it does not reach node %s by WireGuard: see "shoal doctor" on both`, name)
		}
	}
	return ""
}

// MoveNodes carries out what StartMove has begun, until ctx ends. It runs on the leader.
func MoveNodes(ctx context.Context, c *control.Control) error {
	var settled time.Time
	return c.Store.RunOnChange(ctx, func() time.Duration { // nodes change too often to look at all each time
		v := c.View()
		if cl := v.Cluster(); cl == nil || !cl.Underlay.On() || !slices.ContainsFunc(slices.Collect(v.Nodes.All()), func(n *api.Node) bool { return n.Underlay.Step != "" }) {
			return 0
		}
		var err error
		if n := nextToMove(v, c.Members.Leader()); n != nil {
			err = moveNode(ctx, c, n)
		} else if settled = cmp.Or(settled, time.Now().Add(moveSettle)); time.Now().After(settled) {
			err = endMove(ctx, c)
		}
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot go on with the move to the WireGuard network; retrying", zap.Error(err))
		}
		return moveAgain
	}, api.KindCluster)
}

// moveNode tells a node to move, or records why it does not.
func moveNode(ctx context.Context, c *control.Control, n *api.Node) error {
	step, problem := n.Underlay.Step, ""
	if step == api.MovePrepare {
		if problem = moveProblem(c.View(), n, c.Paths.NodePaths(ctx, []string{n.ID}, true)[n.ID]); problem == "" {
			step = api.MoveNow
		}
	} else if n.Status.State != swarm.NodeStateReady {
		problem = `it is down: start it, or remove it with "shoal node rm"`
	} else {
		problem = "it was told to move; its daemon's log says why it has not"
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
