package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	// lostAddressPoll is how often a node checks the host's IP addresses after one of the node's addresses
	// has disappeared from the host.
	lostAddressPoll = time.Second
	// watchRetry is the delay before retrying to watch the kernel for IP address changes after an error.
	watchRetry = 10 * time.Second
)

// watchAddresses returns a channel that is notified whenever an IP address of the host may have changed,
// until stop is called.
func watchAddresses(ctx context.Context, network hostnet.Network, log *zap.Logger) (changed notify.Chan, stop func()) {
	changed = notify.NewChan()
	if network != nil {
		return changed, func() {} // Only the operating system reports changes.
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for first := true; ctx.Err() == nil; first = false {
			err := netkit.WatchAddresses(ctx, changed.Notify)
			if first && ctx.Err() == nil {
				log.Warn("cannot watch this host's IP addresses for changes; polling instead", zap.Error(err))
			}
			notify.Sleep(ctx, watchRetry)
			changed.Notify()
		}
	})
	return changed, func() {
		cancel()
		watching.Wait()
	}
}

// LostAddresses returns the IP addresses that the running node is configured with but that its host no longer has.
func (n *Node) LostAddresses() []LostAddress {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.running == nil {
		return nil
	}
	return n.lost
}

// followAddresses restarts the cluster member with a new IP address if the host has replaced one of the
// node's addresses. Containers and the routing mesh are not affected. After an error, the next daemon start
// recovers from the files in the data directory.
func (l *nodeLoop) followAddresses() error {
	l.checkAddresses = nil
	cur, _ := l.Current()
	if cur == nil {
		return nil
	}
	id := cur.Parts().Record.Get()
	if id.On == (interfaces{}) { // In a WireGuard network, or behind NAT, no interface has the node's addresses.
		return nil
	}
	system, flags, err := systemAddressesAndFlags(l.machine.Network)
	if err != nil {
		l.log.Warn("cannot read this host's IP addresses; retrying", zap.Error(err))
		l.checkAddresses = time.After(watchRetry)
		return nil
	}
	next := l.addresses.observe(id, system, flags, time.Now())
	lost := id.lostAddresses(system)
	l.setLost(lost)
	if len(lost) > 0 {
		l.checkAddresses = time.After(lostAddressPoll)
	}
	if slices.Equal(next.hosts(), id.hosts()) {
		return nil
	}
	// Check that the node's identity file can be written before restarting the node, because a full disk must
	// not leave the node stopped.
	if err := cur.Parts().Record.Change(func(*Identity) {}); err != nil {
		l.log.Error("cannot save this node's new IP address; retrying", zap.Error(err))
		l.checkAddresses = time.After(watchRetry)
		return nil
	}
	return l.restartAt(next)
}

// restartAt restarts the cluster member with the IP addresses of the given identity.
func (l *nodeLoop) restartAt(at Identity) error {
	old := l.pause(true)
	id := old.Parts().Record.Get() // The member may have saved other fields while it stopped.
	l.logNewAddresses(id, at)
	id.ListenAddr, id.AdvertiseAddr, id.DataPathAddr, id.On = at.ListenAddr, at.AdvertiseAddr, at.DataPathAddr, at.On
	id = id.withOwnManagerAddr()
	if err := id.save(l.dir); err != nil {
		return err
	}
	_, err := l.resumeAs(id, old.Parts().Plan)
	return err
}

// setLost records, for "shoal doctor", the node's IP addresses that the host no longer has, and logs each
// newly lost address.
func (l *nodeLoop) setLost(lost []LostAddress) {
	l.mu.Lock()
	before := l.lost
	l.lost = lost
	l.mu.Unlock()
	for _, a := range lost {
		if !slices.ContainsFunc(before, func(b LostAddress) bool { return b.Addr == a.Addr }) {
			l.log.Warn("an IP address that this node uses is no longer assigned to the host", zap.String("address", a.Addr), zap.String("interface", a.Interface))
		}
	}
}
