package membership

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"

	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/backups"
)

// leaveEmptyCluster makes way for a restore on a node that is alone in an empty cluster, and returns the addresses for
// the restored manager. It first makes the checks that do not need the node's ports, so that a refusal changes nothing.
func (l *nodeLoop) leaveEmptyCluster(
	ctx context.Context, p *Parts, at backup.Addresses, force bool, from backup.Header, state *store.Store,
) (backup.Addresses, error) {
	if p.Manager == nil || !p.Manager.Leading() {
		return at, errRestoreInto
	}
	at.Advertise = cmp.Or(at.Advertise, p.Record.Get().outerIP())
	system, err := systemAddresses(l.machine.Network)
	if err != nil {
		return at, err
	}
	var id Identity
	if network, inside := savedUnderlay(state.View(), from); network.On() {
		id, err = underlayAddresses(network, at.Listen, at.Advertise, at.DataPath, system)
		id = id.inside(inside)
	} else {
		id, err = addresses(at.Listen, at.Advertise, at.DataPath, system)
	}
	if err != nil {
		return at, err
	}
	if _, err := l.admitRestored(ctx, &id, force, from, state); err != nil {
		return at, err
	}
	// Reading the backup has taken time, in which a user may have deployed something.
	if err := backups.CheckEmpty(p.Manager.cfg.Control.View(), p.Record.Get().NodeID); err != nil {
		return at, err
	}
	l.log.Info("leaving the empty cluster for a restore")
	if err := l.stopAndClean(); err != nil {
		return at, fmt.Errorf("leave the empty cluster: %w", err)
	}
	return at, nil
}

// outerIP returns the IP address that the node advertises outside any WireGuard network, or "".
func (id Identity) outerIP() string {
	if id.Underlay.Outer.IsValid() {
		return id.Underlay.Outer.Addr().String()
	}
	if at, err := netip.ParseAddrPort(id.AdvertiseAddr); err == nil && !id.Underlay.On() {
		return at.Addr().String()
	}
	return ""
}
