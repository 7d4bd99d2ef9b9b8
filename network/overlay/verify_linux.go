package overlay

import (
	"bytes"
	"context"
	"os"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	// verifyEvery is the interval at which the overlay is verified if it may have changed. Legacy iptables
	// sends no events, so this interval limits how long container traffic can stay blocked after the engine
	// rewrites its rules.
	verifyEvery = 10 * time.Second
	// verifyUnchangedEvery is the interval at which the overlay is verified although the kernel reports no change.
	verifyUnchangedEvery = time.Minute
)

// verifyPeriodically repairs the changes that do not trigger an immediate repair, until ctx is canceled.
func (o *Overlay) verifyPeriodically(ctx context.Context) error {
	changes := netkit.WatchChanges(time.Hour) // Run already verifies an unchanged overlay.
	defer changes.Close()
	for range poll.Every(ctx, verifyEvery) {
		if changes.Due() || o.needsPolling() || usesLegacyIptables() {
			o.reconcile(ctx, false)
		}
	}
	return nil
}

// needsPolling reports whether work is left from an earlier attempt, or whether something can change without an
// event: WireGuard's configuration, or the MTU that the kernel has learned for the path to another node.
func (o *Overlay) needsPolling() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.want != nil && (!o.done || !o.verified || o.reached.postponed || o.want.encrypts() || len(o.want.Tunnel.Peers) > 0)
}

// usesLegacyIptables reports whether the host has a filter table of legacy iptables.
func usesLegacyIptables() bool {
	for _, path := range []string{"/proc/net/ip_tables_names", "/proc/net/ip6_tables_names"} {
		names, err := os.ReadFile(path)
		if bytes.Contains(names, []byte("filter")) || err != nil && !os.IsNotExist(err) {
			return true
		}
	}
	return false
}
