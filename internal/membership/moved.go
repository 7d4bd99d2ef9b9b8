package membership

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// A manager that was restored from a backup has an address that the other nodes do not know. Gossip could
// spread the address, but the gossip keys change daily, and the backup may contain outdated keys. Therefore
// the manager connects to each node and announces its address. Both sides authenticate with certificates.

const (
	// announceInterval is the pause between two attempts to reach a node.
	announceInterval = time.Second
	// announceTimeout is the timeout for one attempt to announce this manager's address to a node.
	announceTimeout = 3 * time.Second
	// announceConcurrency is the maximum number of nodes that this manager announces its address to concurrently.
	announceConcurrency = 32
)

// announceToNodes announces this manager's address to all nodes, and repeats until every node has connected to the
// manager or has been removed.
func (m *Manager) announceToNodes(ctx context.Context) error {
	for range notify.NowAndEvery(ctx, announceInterval) {
		absent := absent(m.Self, slices.Collect(m.cfg.Store.View().Nodes.All()), m.cfg.Connected())
		if len(absent) == 0 {
			return m.cfg.Record.Change(func(id *Identity) { id.Restored = false })
		}
		var g errgroup.Group
		g.SetLimit(announceConcurrency)
		for _, n := range absent {
			g.Go(func() error {
				m.announceToNode(ctx, n)
				return nil
			})
		}
		_ = g.Wait()
	}
	return ctx.Err()
}

// UnreachableNodes returns the names of the nodes to which this manager cannot announce its address, such as
// nodes behind NAT. The call takes up to announceTimeout.
func (n *Node) UnreachableNodes(ctx context.Context) (names []string) {
	r, _ := n.Current()
	if r == nil || r.Parts().Manager == nil {
		return nil
	}
	m := r.Parts().Manager
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	nodes := m.absentNodes()
	errs := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() { errs[i] = m.compareEpoch(ctx, node) })
	}
	all.Wait()
	connected := m.cfg.Connected()
	for i, node := range nodes {
		if errs[i] != nil && !slices.Contains(connected, node.ID) {
			names = append(names, cmp.Or(node.Description.Hostname, node.ID))
		}
	}
	slices.Sort(names)
	return names
}

// absent returns the nodes, other than this node, that are not connected to this manager.
func absent(self string, nodes []*api.Node, connected []string) []*api.Node {
	return slices.DeleteFunc(nodes, func(n *api.Node) bool { return n.ID == self || slices.Contains(connected, n.ID) })
}

func (m *Manager) announceToNode(ctx context.Context, n *api.Node) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if err := m.compareEpoch(ctx, n); err != nil {
		m.cfg.Log.Debug("cannot announce this manager's address to a node; retrying", zap.String("node", n.ID), zap.String("addr", m.addrOf(n)), zap.Error(err))
	}
}

// addrOf returns the most likely current address of a node.
func (m *Manager) addrOf(n *api.Node) string {
	if addr, ok := m.Hosts.Addr(n.ID); ok {
		return addr
	}
	return n.Addr
}
