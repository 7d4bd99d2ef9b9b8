package clusterapi

import (
	"context"
	"fmt"
	"reflect"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// maxPreviousKeys limits the number of old unlock keys that are kept for managers that have not received a
// newer key yet. An old key is deleted only when no manager needs it.
const maxPreviousKeys = 32

func tooManyKeys() error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("a manager that is not running may still need one of the last "+
		"%d unlock keys: start that manager, or demote or remove its node, and try again", maxPreviousKeys))
}

// bootstrapLock returns the autolock state of a new cluster. The unlock key takes effect immediately, because
// a new cluster has no data to lose if the user never reads the key.
func bootstrapLock(locked bool, key string) api.Lock {
	if !locked {
		return api.Lock{}
	}
	return api.Lock{Epoch: 1, Key: secret.New(key)}
}

// nextLock returns the autolock state after a cluster update. A new unlock key stays pending until a user has
// read it.
func nextLock(l api.Lock, locked, rotate bool, fresh secret.Value) api.Lock {
	switch {
	case !locked:
		l.Pending = secret.Value{}
		return replaceKey(l, secret.Value{})
	case l.Key.IsZero() && l.Pending.IsZero(), rotate:
		l.Pending = fresh
	}
	return l
}

// activateKey returns the autolock state after a user has read an unlock key. If that key was pending, it
// becomes the active key.
func activateKey(l api.Lock, key secret.Value) api.Lock {
	if l.Pending.IsZero() || l.Pending != key {
		return l
	}
	l.Pending = secret.Value{}
	return replaceKey(l, key)
}

// replaceKey makes key the active unlock key. An empty key turns autolock off.
func replaceKey(l api.Lock, key secret.Value) api.Lock {
	if l.Key == key {
		return l
	}
	next := api.Lock{Epoch: l.Epoch + 1, Key: key, Previous: l.Previous}
	if !l.Key.IsZero() {
		next.Previous = append([]secret.Value{l.Key}, l.Previous...)
	}
	return next
}

// lockFor returns the autolock state to send to a new node. It is empty for workers, because only managers
// encrypt their data on disk.
func lockFor(role swarm.NodeRole, cl *api.Cluster) api.Lock {
	if role != swarm.NodeRoleManager {
		return api.Lock{}
	}
	return api.Lock{Epoch: cl.Lock.Epoch, Key: cl.Lock.Key}
}

// UnlockKeys are the keys that decrypt the managers' disks.
type UnlockKeys struct {
	swarm.UnlockKeyResponse
	// PreviousKeys lists older unlock keys, newest first. A manager that has not run since the key was
	// changed may still need one of these keys.
	PreviousKeys []string `json:",omitempty"`
}

// UnlockKey returns the unlock key, which is empty if autolock is off.
func UnlockKey(c *control.Control) (UnlockKeys, error) {
	cl := c.View().Cluster()
	if cl == nil {
		return UnlockKeys{}, control.ErrNoCluster
	}
	out := UnlockKeys{swarm.UnlockKeyResponse{UnlockKey: cl.Lock.Key.Reveal()}, secret.RevealAll(cl.Lock.Previous)}
	if next := cl.Lock.Pending; !next.IsZero() {
		out.UnlockKey = next.Reveal()
		if !cl.Lock.Key.IsZero() {
			out.PreviousKeys = secret.RevealAll(append([]secret.Value{cl.Lock.Key}, cl.Lock.Previous...))
		}
	}
	return out, nil
}

// UnlockKeyShown activates a pending unlock key after the client has received it.
func UnlockKeyShown(ctx context.Context, c *control.Control, key string) error {
	return changeLock(ctx, c, func(l api.Lock) api.Lock { return activateKey(l, secret.New(key)) })
}

// RetireUnlockKeys deletes the previous unlock keys. It is called once every manager has switched to the
// unlock key of the given epoch.
func RetireUnlockKeys(ctx context.Context, c *control.Control, epoch uint64) error {
	return changeLock(ctx, c, func(l api.Lock) api.Lock {
		if l.Epoch == epoch {
			l.Previous = nil
		}
		return l
	})
}

func changeLock(ctx context.Context, c *control.Control, next func(api.Lock) api.Lock) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		l := next(cl.Lock)
		if reflect.DeepEqual(l, cl.Lock) {
			return nil
		}
		cl = cl.CloneForSystemUpdate()
		cl.Lock = l
		return tx.Put(cl)
	})
}
