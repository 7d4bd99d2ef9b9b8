package networkapi

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Attach requests an IP address on a network for a standalone container, and returns the address once it is
// committed to the store. The service package allocates it, like all other addresses.
func Attach(ctx context.Context, c *control.Control, nodeID, networkID string, wanted netip.Addr) (netip.Prefix, error) {
	feed := c.Store.Watch(api.KindContainerAttachment)
	defer feed.Close()
	id := api.NewID()
	err := c.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Networks.Get(networkID)
		if !ok {
			return control.NotFound(api.KindNetwork, networkID)
		}
		if !n.Spec.Attachable {
			return NotAttachable(n.Spec.Name)
		}
		node, ok := tx.Nodes.Get(nodeID)
		if ok && node.Networkless != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"node %s cannot attach containers to network %s: %s", node.Description.Hostname, n.Spec.Name, node.Networkless))
		}
		if n.Encrypted() && ok && !node.WireGuard.Works() {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"network %s is encrypted, and node %s cannot encrypt: %s", n.Spec.Name, node.Description.Hostname, node.WireGuard.WhyNot()))
		}
		if ok {
			if err := checkAddressConflict(&tx.View, node, n); err != nil {
				return errdefs.ErrFailedPrecondition.WithMessage(err.Error())
			}
		}
		tx.Check(n)
		return tx.Put(&api.ContainerAttachment{Meta: api.Meta{ID: id}, NodeID: nodeID, NetworkID: networkID, Wanted: wanted})
	})
	if err != nil {
		return netip.Prefix{}, err
	}
	for {
		switch g, ok := c.View().ContainerAttachments.Get(id); {
		case !ok:
			return netip.Prefix{}, control.NotFound(api.KindNetwork, networkID) // The network was removed in the meantime.
		case g.Addr.IsValid():
			return g.Addr, nil
		case g.Err != "":
			forget(ctx, c, id)
			return netip.Prefix{}, errdefs.ErrFailedPrecondition.WithMessage(g.Err)
		}
		select {
		case <-feed.Ready():
			feed.Take()
		case <-ctx.Done():
			forget(ctx, c, id)
			return netip.Prefix{}, fmt.Errorf("allocate an address on network %s: %w", networkID, ctx.Err())
		}
	}
}

// forget removes a container attachment that failed. If the removal fails too, the node releases the
// attachment later.
func forget(ctx context.Context, c *control.Control, id string) {
	_ = c.Store.Update(context.WithoutCancel(ctx), func(tx *store.Tx) error { return tx.Delete(api.KindContainerAttachment, id) })
}

// Detach releases the IP address of a standalone container on a node. An unknown address is not an error.
func Detach(ctx context.Context, c *control.Control, nodeID, networkID string, addr netip.Addr) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		for g := range tx.ContainerAttachments.By(store.ByNode, nodeID) {
			if g.NetworkID == networkID && g.Addr.Addr() == addr {
				return tx.Delete(api.KindContainerAttachment, g.ID)
			}
		}
		return nil
	})
}

const (
	maxContainerNames   = 32
	maxContainerNameLen = 255 // the maximum length of a DNS name
)

// SetContainerNames records the DNS names of a standalone container on a network. The container is identified by its
// node and IP address. An unknown address is ignored.
func SetContainerNames(ctx context.Context, c *control.Control, nodeID, networkID string, addr netip.Addr, names []string) error {
	if len(names) > maxContainerNames {
		return control.Invalid("a container has %d DNS names, but at most %d are allowed", len(names), maxContainerNames)
	}
	for _, n := range names {
		if n == "" || len(n) > maxContainerNameLen {
			return control.Invalid("name %q of a container: must have between 1 and %d characters", n, maxContainerNameLen)
		}
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		for g := range tx.ContainerAttachments.By(store.ByNode, nodeID) {
			if g.NetworkID == networkID && g.Addr.Addr() == addr && !slices.Equal(g.Names, names) {
				g = api.Clone(g)
				g.Names = names
				return tx.Put(g)
			}
		}
		return nil
	})
}

// NotAttachable returns Docker's error for a container on a network that is not
// attachable.
func NotAttachable(name string) error {
	return errdefs.ErrPermissionDenied.WithMessage(
		fmt.Sprintf("Could not attach to network %s: rpc error: code = PermissionDenied desc = network %[1]s not manually attachable", name))
}
