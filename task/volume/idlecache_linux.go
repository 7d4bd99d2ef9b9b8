package volume

import (
	"sync"
	"time"
)

// idleCache keeps values between the jobs that use them, and closes a value that no job has used for a while. The zero
// value is ready to use.
type idleCache[K comparable, V interface{ close() }] struct {
	mu      sync.Mutex
	entries map[K]*idleEntry[V]
}

type idleEntry[V any] struct {
	value  V
	users  int
	expiry *time.Timer
}

// acquire returns the value of a key. It is closed when it has had no user for the time that was passed to release.
func (c *idleCache[K, V]) acquire(key K, create func() V) (value V, release func(keepFor time.Duration)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[key]
	if e == nil {
		e = &idleEntry[V]{value: create()}
		if c.entries == nil {
			c.entries = map[K]*idleEntry[V]{}
		}
		c.entries[key] = e
	}
	e.users++
	return e.value, func(keepFor time.Duration) { c.release(key, e, keepFor) }
}

func (c *idleCache[K, V]) release(key K, e *idleEntry[V], keepFor time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.users--
	if e.expiry == nil {
		e.expiry = time.AfterFunc(keepFor, func() { c.expire(key, e) })
	} else {
		e.expiry.Reset(keepFor)
	}
}

// acquireAny is like acquire for an existing value whose key matches.
func (c *idleCache[K, V]) acquireAny(matches func(K) bool) (value V, release func(keepFor time.Duration), exists bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, e := range c.entries {
		if matches(key) {
			e.users++
			return e.value, func(keepFor time.Duration) { c.release(key, e, keepFor) }, true
		}
	}
	return value, nil, false
}

func (c *idleCache[K, V]) expire(key K, e *idleEntry[V]) {
	c.mu.Lock()
	isUnused := e.users == 0 && c.entries[key] == e
	if isUnused {
		delete(c.entries, key)
	}
	c.mu.Unlock()
	if isUnused {
		e.value.close()
	}
}
