package gossip

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// keyLife is how long a gossip key is used to encrypt packets. Nonces are random, and the number of
	// packets that a large cluster sends in a day is far too small for a nonce collision to be likely.
	keyLife = 24 * time.Hour
	// spreadTime is the time allowed for a change of the gossip keys to reach every node before the next
	// change is made. A node that is down for longer gets the current keys with the first state that it
	// receives from the managers.
	spreadTime = time.Minute
)

// NewKey returns a random key.
func NewKey() Key {
	k := make(Key, KeySize)
	_, _ = rand.Read(k) // Read never returns an error, because crypto/rand crashes the program instead.
	return k
}

// NextKeys returns the gossip keys for the next rotation step, or how long to wait until that step is due. A
// new key is first used only to decrypt packets, then also to encrypt them, and finally the old key is
// removed. step is the number of key changes since the first key was created.
func NextKeys(keys []Key, step uint64, since, now time.Time) (next []Key, wait time.Duration) {
	age := now.Sub(since)
	switch {
	case len(keys) == 1 && age < keyLife:
		return nil, keyLife - age
	case len(keys) == 1:
		return []Key{keys[0], NewKey()}, 0
	case age < spreadTime:
		return nil, spreadTime - age
	case step%3 == 1:
		return []Key{keys[1], keys[0]}, 0
	default:
		return keys[:1], 0
	}
}

// RotateKeys rotates the cluster's gossip keys when they are due, as long as this manager is the leader. The
// time of the last change is stored in the cluster state, so a new leader does not restart the interval.
func RotateKeys(ctx context.Context, s *store.Store) error {
	for {
		wait, err := rotate(ctx, s)
		if err != nil {
			return err
		}
		if !notify.Sleep(ctx, wait) {
			return ctx.Err()
		}
	}
}

func rotate(ctx context.Context, s *store.Store) (wait time.Duration, err error) {
	err = s.Update(ctx, func(tx *store.Tx) error {
		c := tx.Cluster()
		if c == nil {
			wait = time.Second // The cluster was just initialized, and its cluster object does not exist yet.
			return nil
		}
		var next []Key
		if next, wait = NextKeys(secret.RevealAllBytes(c.GossipKeys), c.GossipStep, c.GossipKeysSince, time.Now()); next == nil {
			return nil
		}
		c = c.CloneForSystemUpdate()
		c.GossipKeys = secret.NewAllBytes(next)
		c.GossipKeysSince, c.GossipStep = time.Now().UTC(), c.GossipStep+1
		return tx.Put(c)
	})
	return wait, err
}
