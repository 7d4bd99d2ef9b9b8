package builder

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
)

const (
	// maxCache is for the contexts of all stacks on a node, and maxAge for one that no build uses.
	maxCache = 2 * api.MaxContextBytes
	maxAge   = 14 * 24 * time.Hour
	// blockSize is what a small file takes of a disk.
	blockSize = 4 << 10
)

// cache has a directory for each context, with the contents of its last files by their hashes. No name
// that a client chose becomes a path here, and no stack finds the contents of another.
type cache struct {
	dir   string
	disk  func(dir string) (api.FileSystem, error)
	limit int64
	log   *zap.Logger

	mu   sync.Mutex
	held map[string]chan struct{} // by key; closed when the context is released
}

func newCache(dir string, disk func(string) (api.FileSystem, error), log *zap.Logger) *cache {
	return &cache{dir: dir, disk: disk, limit: maxCache, log: log, held: map[string]chan struct{}{}}
}

func cacheKey(stack, context string) string {
	sum := sha256.Sum256([]byte(stack + "\x00" + context))
	return hex.EncodeToString(sum[:16])
}

// tryHold reserves a context for the caller. If another has it, it returns what to wait for instead.
func (c *cache) tryHold(key string) (release func(), released <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.held[key]; other != nil {
		return nil, other
	}
	done := make(chan struct{})
	c.held[key] = done
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.held, key)
		close(done)
	}, nil
}

// hold reserves a context. It calls waiting once if another caller has it.
func (c *cache) hold(ctx context.Context, key string, waiting func()) (release func(), err error) {
	for waiting = sync.OnceFunc(waiting); ; {
		release, released := c.tryHold(key)
		if release != nil {
			return release, nil
		}
		waiting()
		select {
		case <-released:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (c *cache) lastUsed(key string) time.Time {
	info, err := os.Stat(filepath.Join(c.dir, key))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// contents returns the sizes of the files in a context's directory, by name.
func (c *cache) contents(key string) map[string]int64 {
	sizes := map[string]int64{}
	entries, _ := os.ReadDir(filepath.Join(c.dir, key)) // what cannot be read is sent again
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			sizes[e.Name()] = info.Size()
		}
	}
	return sizes
}

// trim removes contexts that are too old, and the oldest others until there is room for more bytes.
// Those of running builds stay.
func (c *cache) trim(more int64, now time.Time) {
	entries, _ := os.ReadDir(c.dir) // it exists only after a build
	type kept struct {
		key  string
		used time.Time
		size int64
	}
	var all []kept
	total := more
	for _, e := range entries {
		k := kept{key: e.Name(), used: c.lastUsed(e.Name())}
		for _, size := range c.contents(k.key) {
			k.size += max(size, blockSize)
		}
		all, total = append(all, k), total+k.size
	}
	slices.SortFunc(all, func(a, b kept) int { return a.used.Compare(b.used) })
	for _, k := range all {
		if total <= c.limit && now.Sub(k.used) < maxAge {
			return
		}
		release, _ := c.tryHold(k.key)
		if release == nil {
			continue
		}
		if err := os.RemoveAll(filepath.Join(c.dir, k.key)); err != nil {
			c.log.Warn("cannot remove the context of a build", zap.Error(err))
		}
		release()
		total -= k.size
	}
}
