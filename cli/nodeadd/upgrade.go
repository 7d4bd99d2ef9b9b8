package nodeadd

import (
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/client"
	"shoal/cluster/endpoint"
	"shoal/cluster/lib/secret"
	"shoal/internal/doctor"
)

// upgradeAll upgrades one node at a time, and stops at the first failure. No daemon restarts until all nodes have
// the release.
func (o *operation) upgradeAll(ctx context.Context) error {
	remaining, err := eachHost(withAction(o.hosts, upgrade), maxParallel, o.upload)
	if err != nil {
		return err
	}
	var upgraded []*host
	for len(remaining) > 0 {
		err := waitFor(ctx, healthTimeout, func() error {
			if err := o.cluster.read(ctx); err != nil {
				return err
			}
			if err := o.cluster.checkNoMaintenance(ctx); err != nil {
				return err
			}
			// A node that needs no upgrade may be the one at which an earlier run has stopped.
			for _, h := range append(withAction(o.hosts, keep), upgraded...) {
				if err := checkNode(o.cluster.nodes, h.nodeID); err != nil {
					return h.wrap(err)
				}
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
	key, err := o.unlockKey(ctx, h)
	if err != nil {
		return err
	}
	// The previous daemon needs the key, too, if a failed installation has restarted it.
	if err := errors.Join(o.install(h), h.unlock(ctx, key)); err != nil {
		return err
	}
	version, err := daemonVersion(ctx, h.api())
	if err != nil {
		return err
	}
	if !isSameVersion(version, o.source.Version) {
		return fmt.Errorf("after the installation, the daemon has version %s instead of %s", version, o.source.Version)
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

// unlockKey returns the key that the host needs after a restart, or nothing if it needs none.
func (o *operation) unlockKey(ctx context.Context, h *host) (secret.Value, error) {
	if !h.facts.swarm.ControlAvailable || !o.cluster.swarm.Spec.EncryptionConfig.AutoLockManagers {
		return secret.Value{}, nil
	}
	response, err := client.GetDocker[struct{ UnlockKey secret.Value }](ctx, h.api(), "/swarm/unlockkey")
	if err != nil {
		return secret.Value{}, fmt.Errorf("read the unlock key: %w", err)
	}
	return response.UnlockKey, nil
}

func (h *host) unlock(ctx context.Context, key secret.Value) error {
	if key.IsZero() {
		return nil
	}
	return waitFor(ctx, checkTimeout, func() error {
		info, err := swarmInfo(ctx, h.api())
		if err == nil && info.LocalNodeState == swarm.LocalNodeStateLocked {
			_, err = client.PostDocker[endpoint.None](ctx, h.api(), "/swarm/unlock", swarm.UnlockRequest{UnlockKey: key.Reveal()})
		}
		if err != nil {
			return fmt.Errorf(`unlock the manager: %w; run "shoal swarm unlock" there`, err)
		}
		return nil
	})
}
