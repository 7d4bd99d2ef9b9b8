package nft

import (
	"fmt"
	"slices"

	"shoal/lb"
	"shoal/network/netkit"
)

// patchMax limits patches to an eighth of the table: for larger changes, comparing whole
// tables is as fast.
const patchMax = 8

// patchable reports whether a change is small, and concerns services only. Shared networks
// have chains of their own, which cannot be patched.
func patchable(c lb.Change) bool {
	old, now := c.Old, c.New
	return old.NodeAddr == now.NodeAddr && slices.Equal(old.Peers, now.Peers) && slices.Equal(old.Subnets, now.Subnets) &&
		len(old.SharedNetworks)+len(now.SharedNetworks) == 0 &&
		(services(old)+services(now))*patchMax <= services(c.Table)
}

func services(t lb.Table) int { return len(t.Ports) + len(t.VIPs) + len(t.Hairpins) }

// patch replaces the elements of changed services in the kernel. all is the whole new table.
func (p *Plane) patch(old, now, all lb.Table) error {
	del, add := contentOf(old), contentOf(now)
	change := netkit.Patch{Del: del.elements, Add: add.elements, Chains: add.chains(p.family, p.remember), Again: p.sets(all)}
	if err := p.table.Patch(change); err != nil {
		return fmt.Errorf("change routing mesh: %w", err)
	}
	return nil
}
