package clusterapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/nodedata"
)

// "node rm --drain" empties a node with ordinary requests. The leader and the node take the last steps without the client,
// because the client may be talking to this node, which answers no such requests once it is a worker.

// leaveGrace is how long a retiring node may be down before it is removed although it has not left. A demotion restarts
// the node's part of the cluster.
const leaveGrace = 30 * time.Second

// NodeData returns the data that has yet to move off a node.
func NodeData(c *control.Control, ref string) ([]api.HeldData, error) {
	v := c.View()
	n, err := control.FindNode(v, ref)
	if err != nil {
		return nil, err
	}
	return nodedata.ForCaller(c, nodedata.List(c, v, n)), nil
}

// RetireNode demotes a drained node, and marks it so that it leaves and is removed. It returns the data on the node.
func RetireNode(ctx context.Context, c *control.Control, ref string, request api.RetireRequest) ([]api.HeldData, error) {
	n, err := control.FindNode(c.View(), ref)
	if err != nil || n.Retiring {
		return []api.HeldData{}, err
	}
	// The first transaction only checks, so that the node's role is refused before its data.
	if err := c.Update(ctx, func(tx *store.Tx) error { return checkRetire(c, tx, n) }); err != nil {
		return nil, err
	}
	held, err := nodedata.Check(ctx, c, n, request.Force)
	if err != nil {
		return nil, err
	}
	if err := refuseData(control.NodeName(c.View(), n.ID), held, request); err != nil {
		return nil, err
	}
	if request.DryRun && !request.Force {
		return held, refuseOutages(c.View(), n)
	}
	if request.DryRun {
		return held, nil
	}
	return held, c.Update(ctx, func(tx *store.Tx) error {
		n, err := control.FindNode(&tx.View, n.ID)
		if err != nil {
			return err
		}
		if n.Spec.Availability != swarm.NodeAvailabilityDrain {
			return errdefs.ErrFailedPrecondition.WithMessage(
				fmt.Sprintf(`node %s is not drained: run "shoal node rm --drain %[1]s"`, control.NodeName(&tx.View, n.ID)))
		}
		if err := checkRetire(c, tx, n); err != nil {
			return err
		}
		n = api.Clone(n)
		n.Spec.Role = swarm.NodeRoleWorker
		n.Retiring = true
		return tx.Put(n)
	})
}

func checkRetire(c *control.Control, tx *store.Tx, n *api.Node) error {
	if n.Rebooting {
		return errdefs.ErrFailedPrecondition.WithMessage(
			fmt.Sprintf(`node %s is being rebooted: wait until "shoal swarm maintenance" shows that the reboot has finished`, control.NodeName(&tx.View, n.ID)))
	}
	if err := tx.RequireVersion(api.Version07, "node rm --drain"); err != nil {
		return err
	}
	if n.Spec.Role == swarm.NodeRoleManager {
		return checkDemote(c, tx, n)
	}
	return nil
}

// refuseData returns an error if the request would give up data. Force gives up only data that cannot move.
func refuseData(node string, held []api.HeldData, request api.RetireRequest) error {
	stuck := slices.DeleteFunc(slices.Clone(held), func(h api.HeldData) bool { return h.Obstacle == "" })
	if !request.Force && len(stuck) > 0 {
		return nodedata.Refuse("node "+node+" has data that cannot move to another node", stuck,
			"Fix that first, or add --force to move the rest and remove the node without this data.")
	}
	if request.DryRun {
		return nil
	}
	moving := slices.DeleteFunc(slices.Clone(held), func(h api.HeldData) bool { return request.Force && (h.Obstacle != "" || h.Problem != "") })
	return nodedata.Refuse("node "+node+" has data that has not moved yet", moving, `Run "shoal node rm --drain `+node+`" again.`)
}

// CheckLeave returns an error if the cluster would lose the last copy of any data with a node that wants to leave.
func CheckLeave(c *control.Control, nodeID string) error {
	v := c.View()
	n, exists := v.Nodes.Get(nodeID)
	if !exists {
		return nil
	}
	advice := fmt.Sprintf(`run "shoal node rm --drain %s" on a manager, which moves the data and makes the node leave, `+
		`or add --force to leave the data on this machine`, control.NodeName(v, nodeID))
	return nodedata.RefuseLastCopies(c, v, n, advice)
}

// checkRemovalOfData returns an error if a node that is down has the last copy of any data.
func checkRemovalOfData(c *control.Control, v *store.View, n *api.Node) error {
	return nodedata.RefuseLastCopies(c, v, n,
		"start the node or join its machine again, restore its volumes from a backup, or add --force to remove the node without the data")
}

// RemoveRetiredNodes removes the retiring nodes that have left, while this manager is the leader.
func RemoveRetiredNodes(ctx context.Context, c *control.Control) error {
	leading := c.Now()
	return c.Store.RunOnChange(ctx, func() (again time.Duration) {
		for n := range c.View().Nodes.All() {
			if !n.Retiring || n.Role == swarm.NodeRoleManager || n.Status.State != swarm.NodeStateDown {
				continue
			}
			mayReturn := !n.HasLeft() && min(c.Now().Sub(n.DownSince), c.Now().Sub(leading)) < leaveGrace
			if mayReturn || !removeRetired(ctx, c, n) {
				again = time.Second
			}
		}
		return again
	}, api.KindNode)
}

// removeRetired reports whether the node was removed.
func removeRetired(ctx context.Context, c *control.Control, n *api.Node) bool {
	err := c.Update(ctx, func(tx *store.Tx) error {
		if now, exists := tx.Nodes.Get(n.ID); !exists || now.Version != n.Version {
			return control.ErrOutOfSequence
		}
		if err := delayFailovers(tx, n.ID, c.Now()); err != nil {
			return err
		}
		return tx.Delete(api.KindNode, n.ID)
	})
	if err != nil {
		c.Log.Debug("cannot remove a retired node", zap.String("node", n.ID), zap.Error(err))
		return false
	}
	c.Log.Info("retired node removed", zap.String("node", n.ID), zap.String("hostname", n.Description.Hostname))
	return true
}
