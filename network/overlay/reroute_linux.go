package overlay

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// reroute updates the routes to tasks on other nodes when two states differ only in those tasks. It does not
// read the routes back, because with thousands of nodes that takes longer than the time until the next
// change. Run repairs changes that other programs make.
func reroute(from, to State) error {
	from.Tunnel.Remotes, to.Tunnel.Remotes = diffRemotes(from.Tunnel.Remotes, to.Tunnel.Remotes)
	var err error
	if from.Tunnel, err = from.Tunnel.reachable(); err != nil {
		return err
	}
	if to.Tunnel, err = to.Tunnel.reachable(); err != nil {
		return err
	}
	var gone []netlink.Route
	kept := map[netip.Prefix]bool{}
	for _, name := range []string{netkit.Tunnel, netkit.SecondTunnel, netkit.EncryptedTunnel} {
		before, after := from.through(name), to.through(name)
		if len(before.remotes)+len(after.remotes) == 0 {
			continue
		}
		link, err := findTunnel(name)
		if err != nil {
			return err
		}
		if link == nil {
			return fmt.Errorf("tunnel %s is missing", name)
		}
		before.answers, after.answers = nil, nil
		before.all, after.all = false, false
		for _, f := range to.carried(link.Attrs().MTU) {
			gone = append(gone, before.routes(f, link.Attrs().Index)...)
			for _, r := range after.routes(f, link.Attrs().Index) {
				if err := netlink.RouteReplace(&r); err != nil {
					return fmt.Errorf("route %s: %w", r.Dst, err)
				}
				kept[idOf(r).dst] = true
			}
		}
	}
	for _, r := range gone {
		if kept[idOf(r).dst] {
			continue // The route has already been replaced.
		}
		if err := netlink.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove route of %s: %w", r.Dst, err)
		}
	}
	return nil
}

// diffRemotes returns the remote tasks that are only in before and those that are only in after. Both lists
// must be sorted by address.
func diffRemotes(before, after []Remote) (gone, added []Remote) {
	for len(before) > 0 && len(after) > 0 {
		switch a, b := before[0], after[0]; {
		case a == b:
			before, after = before[1:], after[1:]
		case a.Addr.Compare(b.Addr) <= 0:
			gone, before = append(gone, a), before[1:]
		default:
			added, after = append(added, b), after[1:]
		}
	}
	return append(gone, before...), append(added, after...)
}
