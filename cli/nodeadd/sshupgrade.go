package nodeadd

import (
	"context"
	"errors"
	"fmt"

	"github.com/shoal-cluster/shoal/internal/doctor"
)

// upgradeOverSSH installs the release on nodes without the leader's help: one node at a time, and until the first
// failure. No daemon restarts until all these nodes have the release.
func (o *operation) upgradeOverSSH(ctx context.Context, hosts []*host) error {
	remaining, err := eachHost(hosts, maxParallel, o.upload)
	if err != nil {
		return err
	}
	var upgraded []*host
	for len(remaining) > 0 {
		err := waitFor(ctx, healthTimeout, func() error {
			if err := o.checkReadyToUpgrade(ctx, upgraded); err != nil {
				return err
			}
			remaining = inUpgradeOrder(remaining, o.cluster.nodes) // The leader may have changed.
			return remaining[0].wrap(checkRestart(o.cluster.nodes, remaining[0].nodeID))
		})
		next := remaining[0]
		if err == nil {
			err = next.wrap(o.upgrade(ctx, next))
		}
		if err != nil {
			return fmt.Errorf("%w\nThe upgrade has stopped after %d of %d nodes", err, len(upgraded), len(upgraded)+len(remaining))
		}
		upgraded, remaining = append(upgraded, next), remaining[1:]
	}
	return nil
}

func (o *operation) upgrade(ctx context.Context, h *host) error {
	key, err := o.unlockKey(ctx)
	if err != nil {
		return err
	}
	installErr := o.install(h)
	// The previous daemon needs the key, too, if a failed installation has restarted it.
	unlockErr := waitFor(ctx, checkTimeout, func() error { return h.unlockIfLocked(ctx, key) })
	if err := errors.Join(installErr, unlockErr); err != nil {
		return err
	}
	if err := h.checkVersion(ctx, o.source.Version); err != nil {
		return err
	}
	// The managers list a node as Ready for a while after its daemon has stopped, so ask the new daemon, too.
	if err := waitFor(ctx, healthTimeout, func() error { return h.checkSession(ctx) }); err != nil {
		return err
	}
	if err := o.waitUntilReady(ctx, h); err != nil {
		return err
	}
	o.report(h, "upgraded to %s", o.source.Version)
	return nil
}

// checkSession returns an error unless the daemon has received its state from a leader since it started.
func (h *host) checkSession(ctx context.Context) error {
	return h.diagnose(ctx, func(f doctor.Finding) bool { return f.Check == doctor.CheckCluster && f.Level != doctor.OK })
}
