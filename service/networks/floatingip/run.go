package floatingip

import (
	"context"
	"slices"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Run assigns floating IPs to nodes while this manager is the leader, until ctx is canceled.
func Run(ctx context.Context, s *store.Store, links Links, self string, log *zap.Logger) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return assignOnChange(ctx, s, self, log) })
	// The site check runs separately, because it waits for replies from nodes and must not delay moving a
	// floating IP.
	g.Go(func() error { return (&survey{store: s, links: links}).run(ctx) })
	return g.Wait()
}

func assignOnChange(ctx context.Context, s *store.Store, self string, log *zap.Logger) error {
	feed := s.Watch(api.KindCluster, api.KindNode)
	defer feed.Close()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
			feed.Take()
		}
		if _, changed := assign(s.View(), self); !changed {
			continue // Most node changes do not affect the assignment.
		}
		var was, is []api.AddressHolder
		if err := s.Update(ctx, func(tx *store.Tx) error {
			holders, changed := assign(&tx.View, self)
			if was, is = nil, nil; !changed {
				return nil
			}
			cl := tx.Cluster().CloneForSystemUpdate()
			was, is = cl.AddressHolders, holders
			cl.AddressHolders = holders
			return tx.Put(cl)
		}); err != nil {
			return err
		}
		for _, h := range is {
			same := func(o api.AddressHolder) bool { return o.Addr == h.Addr && o.NodeID == h.NodeID }
			if h.NodeID != "" && !slices.ContainsFunc(was, same) {
				log.Info("floating IP assigned", zap.Stringer("address", h.Addr), zap.String("node", h.NodeID))
			}
		}
	}
}

// assign computes the holders of the cluster's floating IPs and reports whether they differ from the stored holders.
func assign(v *store.View, leader string) (holders []api.AddressHolder, changed bool) {
	cl := v.Cluster()
	if cl == nil || cl.Spec.Labels[api.AddressesLabel] == "" && len(cl.AddressHolders) == 0 {
		return nil, false
	}
	holders = Plan(cl.FloatingAddresses(), cl.AddressHolders, &v.Nodes, leader)
	return holders, !slices.EqualFunc(holders, cl.AddressHolders, sameHolder)
}

func sameHolder(a, b api.AddressHolder) bool {
	return a.Addr == b.Addr && a.NodeID == b.NodeID && a.Site == b.Site && slices.Equal(a.OffLink, b.OffLink)
}
