package orchestrator

import (
	"context"
	"fmt"
	"net/netip"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func (t *leaderState) applyAttachment(v *store.View, id string) {
	var held []lease
	if g, ok := v.ContainerAttachments.Get(id); ok {
		held = attachmentLeases(g)
		t.guests = t.guests || waits(g)
	}
	t.free(t.leases.set(id, held))
}

// waits reports whether a container attachment is still pending: it has neither an IP address nor an error.
func waits(g *api.ContainerAttachment) bool { return !g.Addr.IsValid() && g.Err == "" }

// assignAttachments assigns an IP address, or an error, to each pending container attachment, and deletes the
// attachments of removed nodes. It runs in the orchestrator, which allocates all other addresses too, so that
// no address is assigned twice.
func (t *leaderState) assignAttachments(ctx context.Context, v *store.View) {
	if !t.guests {
		return
	}
	t.guests = false
	var answered, gone []*api.ContainerAttachment
	for g := range v.ContainerAttachments.All() {
		if _, ok := v.Nodes.Get(g.NodeID); !ok {
			gone = append(gone, g)
		} else if waits(g) {
			n := api.Clone(g)
			node, _ := v.Nodes.Get(g.NodeID)
			n.Dual = t.leases.networks[g.NetworkID].Dual(node)
			addr, err := t.leases.admit(g)
			n.Addr = addr
			if err != nil {
				n.Err = err.Error()
			}
			answered = append(answered, n)
		}
	}
	if len(answered)+len(gone) == 0 {
		return
	}
	var refused []*api.ContainerAttachment
	err := t.store.Update(ctx, func(tx *store.Tx) error {
		refused = nil
		for _, g := range answered {
			now, ok := tx.ContainerAttachments.Get(g.ID)
			if !ok || !waits(now) {
				continue
			}
			if ok, err := t.leases.commitSubnets(tx, attachmentLeases(g)); err != nil {
				return err
			} else if !ok {
				refused = append(refused, g)
				continue
			}
			if err := tx.Put(g); err != nil {
				return err
			}
		}
		for _, g := range gone {
			if err := tx.Delete(api.KindContainerAttachment, g.ID); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		for _, g := range refused { // The address's subnet now belongs to another owner. Retry after the next change in the store.
			t.leases.set(g.ID, nil)
			t.guests = true
		}
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	// The caller has timed out by now and will ask again. If the outcome of the write is unknown, the
	// addresses stay reserved for as long as this manager is the leader.
	t.log.Log(store.LogLevel(err), "cannot save the IP addresses of standalone containers", zap.Error(err))
}

// admit reserves an IP address for a container attachment: the requested address, or otherwise the next free address.
func (l *leases) admit(g *api.ContainerAttachment) (netip.Prefix, error) {
	pool, ok := l.pools[g.NetworkID]
	if !ok {
		return netip.Prefix{}, fmt.Errorf("network %s does not exist", g.NetworkID)
	}
	next := l.next
	if g.Wanted.IsValid() {
		next = func(string) (netip.Prefix, error) { return pool.Claim(g.Wanted) }
	}
	a, err := next(g.NetworkID)
	if err == nil {
		l.owners[g.ID] = []lease{{NetworkID: g.NetworkID, Addr: a}}
	}
	return a, err
}
