package gossip

import (
	"context"
	"crypto/rand"
	"time"

	"shoal/cluster/store"
	"shoal/internal/notify"
	"shoal/internal/secret"
)

const (
	// keyLife is how long a key is used for sealing. Nonces are random: the packets
	// of a large cluster in a day stay far below the number at which two nonces may
	// be equal.
	keyLife = 24 * time.Hour
	// spreadTime is how long a change of the keys may take to reach every node
	// before the next one. A node that is away for longer gets the current keys
	// with its first state.
	spreadTime = time.Minute
)

// NewKey returns a random key.
func NewKey() Key {
	k := make(Key, KeySize)
	_, _ = rand.Read(k) // never fails: crypto/rand ends the program instead
	return k
}

// NextKeys returns the keys of the next rotation step, or how long to wait for it.
// A new key first only opens packets, then also seals them, and then the old key is
// removed. step is the number of changes since the first key.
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

// RotateKeys changes the cluster's keys when they are due, while this manager
// leads. The time of the last change is in the state, so a new leader does not
// restart the interval.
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
			wait = time.Second // just initialized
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
