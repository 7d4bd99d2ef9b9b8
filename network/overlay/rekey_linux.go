package overlay

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// stepEvery is how often a node checks whether the next step of the WireGuard key rotation is due.
const stepEvery = 2 * time.Second

// WireGuard returns the public keys and status that other nodes need to send encrypted traffic to this node.
func (o *Overlay) WireGuard() api.WireGuard {
	if o.keys == nil {
		return api.WireGuard{}
	}
	// Read the keys before keysBeforeStep, because a step can begin between the two reads.
	w := o.keys.Public()
	if before := o.keysBeforeStep.Load(); before != nil {
		w = *before
	}
	if err := o.broken.Load(); err != nil && *err != nil && w.Error == "" {
		w.Error = (*err).Error()
	}
	return w
}

// WireGuardChanged returns a channel that is notified when the result of the WireGuard method changes.
func (o *Overlay) WireGuardChanged() <-chan struct{} { return o.keysChanged }

// RotateKeys rotates the node's WireGuard keys when rotation is due, until ctx is canceled.
func (o *Overlay) RotateKeys(ctx context.Context) error {
	var told api.WireGuard
	for interval := stepEvery; notify.Sleep(ctx, poll.Delay(interval)); {
		s := o.state.Load()
		if s == nil || o.keys == nil {
			continue
		}
		if err := o.stepKeys(ctx, s); err != nil && ctx.Err() == nil {
			o.log.Error("cannot rotate the key for encrypted networks; retrying", zap.Error(err))
		}
		if now := o.WireGuard(); now != told {
			told = now
			o.keysChanged.Notify()
		}
		interval = stepEvery
		if len(s.Peers) == 0 && told.Next == "" {
			interval = poll.Relaxed
		}
	}
	return ctx.Err()
}

// stepKeys performs the next step of the key rotation, and publishes the result only after it has configured the device.
// The device ignores a handshake for a key that it does not have yet, and the peer then waits five seconds to retry.
// The result is also published after an error, because a WireGuard network between nodes already uses the new key.
func (o *Overlay) stepKeys(ctx context.Context, s *api.NodeState) error {
	before := o.keys.Public()
	o.keysBeforeStep.Store(&before)
	defer o.keysBeforeStep.Store(nil)

	changed, err := o.keys.Step(keyRotationFacts(s, time.Now()))
	if err != nil || !changed {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.want == nil {
		return nil
	}
	next := *o.want
	next.Keys = o.own()
	return o.set(ctx, next)
}

// keyRotationFacts extracts from the node state the facts that the key rotation depends on. Nodes rotate their
// keys one after another, in the order of their IDs.
func keyRotationFacts(s *api.NodeState, now time.Time) wireguard.Facts {
	f := wireguard.Facts{Now: now, Known: s.Node.WireGuard, Since: s.Node.WireGuardSince, Older: s.WireGuardFrom, AllUp: true}
	f.Known.Error = ""
	for id, p := range s.Peers {
		f.AllUp = f.AllUp && !p.Down
		f.Wait = f.Wait || p.WireGuard.Next != "" && id < s.Node.ID
	}
	return f
}
