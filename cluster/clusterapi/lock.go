package clusterapi

import (
	"context"
	"fmt"
	"reflect"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/secret"
)

// maxPreviousKeys limits the unlock keys that are kept for managers which do not have a
// newer one. A key is dropped only when no manager needs it.
const maxPreviousKeys = 32

func tooManyKeys() error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("a manager that is not running may still need one of the last %d unlock keys: start it, or demote or remove its node, and try again", maxPreviousKeys))
}

// foundingLock returns the lock of a new cluster. Its key takes effect at once: if the
// user never reads it, nothing is lost yet.
func foundingLock(locked bool, key string) api.Lock {
	if !locked {
		return api.Lock{}
	}
	return api.Lock{Epoch: 1, Key: secret.New(key)}
}

// nextLock returns the lock after an update of the cluster. A new key is pending until
// a user has read it.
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

// activateKey returns the lock after a user has read a key.
func activateKey(l api.Lock, key secret.Value) api.Lock {
	if l.Pending.IsZero() || l.Pending != key {
		return l
	}
	l.Pending = secret.Value{}
	return replaceKey(l, key)
}

// replaceKey makes key the unlock key; "" unlocks the managers.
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

// lockFor returns the lock that a new node gets. Only managers encrypt their disks.
func lockFor(role swarm.NodeRole, cl *api.Cluster) api.Lock {
	if role != swarm.NodeRoleManager {
		return api.Lock{}
	}
	return api.Lock{Epoch: cl.Lock.Epoch, Key: cl.Lock.Key}
}

// UnlockKeys are the keys that decrypt the managers' disks.
type UnlockKeys struct {
	swarm.UnlockKeyResponse
	// PreviousKeys are older keys, newest first, that managers which have not run since
	// the change may still need.
	PreviousKeys []string `json:",omitempty"`
}

// UnlockKey returns the unlock key; "" while managers are not locked.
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

// UnlockKeyShown makes a pending key take effect, once the client has received it.
func UnlockKeyShown(ctx context.Context, c *control.Control, key string) error {
	return changeLock(ctx, c, func(l api.Lock) api.Lock { return activateKey(l, secret.New(key)) })
}

// RetireUnlockKeys deletes the previous keys once every manager has taken the lock of
// this epoch.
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
