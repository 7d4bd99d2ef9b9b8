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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
)

const (
	// maxCache limits the total size of the cached build contexts of all stacks on a node. maxAge is how long
	// a cached build context is kept when no build uses it.
	maxCache = 2 * api.MaxContextBytes
	maxAge   = 14 * 24 * time.Hour
	// blockSize is the minimum disk space that a file occupies.
	blockSize = 4 << 10
)

// cache keeps build contexts in a content store. Each context is a scope with the contents of its latest
// files. No name chosen by a client is used as a path, and a stack cannot access the
// cached files of another stack.
type cache struct {
	dir   string
	blobs *content.Store
	disk  func(dir string) (api.FileSystem, error)
	limit int64
	log   *zap.Logger

	mu   sync.Mutex
	held map[string]chan struct{} // keyed by cache key; each channel is closed when its build context is unlocked
}

func newCache(dir string, disk func(string) (api.FileSystem, error), log *zap.Logger) *cache {
	blobs := content.New(dir, content.Options{IsCache: true})
	return &cache{dir: dir, blobs: blobs, disk: disk, limit: maxCache, log: log, held: map[string]chan struct{}{}}
}

func cacheKey(stack, context string) string {
	sum := sha256.Sum256([]byte(stack + "\x00" + context))
	return hex.EncodeToString(sum[:16])
}

// tryHold locks a cached build context for the caller. If another caller holds the lock, tryHold instead
// returns a channel that is closed when the lock is released.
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

// hold locks a cached build context, blocking until the lock is free. It calls waiting once if another caller
// holds the lock.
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

// contents returns the sizes of the files in a build context's cache directory, keyed by file name.
func (c *cache) contents(key string) map[string]int64 {
	sizes := map[string]int64{}
	entries, _ := os.ReadDir(filepath.Join(c.dir, key)) // on an error, the client sends the missing files again
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			sizes[e.Name()] = info.Size()
		}
	}
	return sizes
}

// trim removes expired build contexts from the cache, and then the least recently used contexts until the
// given number of additional bytes fits. Contexts of running builds are kept.
func (c *cache) trim(more int64, now time.Time) {
	entries, _ := os.ReadDir(c.dir) // the cache directory exists only after the first build
	type kept struct {
		key  string
		used time.Time
		size int64
	}
	var all []kept
	total := more
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		k := kept{key: e.Name(), used: c.lastUsed(e.Name())}
		for _, size := range c.contents(k.key) {
			k.size += max(size, blockSize)
		}
		all, total = append(all, k), total+k.size
	}
	slices.SortFunc(all, func(a, b kept) int { return a.used.Compare(b.used) })
	limit := c.limit
	if disk, err := c.disk(c.dir); err == nil {
		limit = min(limit, diskShare(disk))
	}
	for _, k := range all {
		if total <= limit && now.Sub(k.used) < maxAge {
			return
		}
		if c.remove(k.key) {
			total -= k.size
		}
	}
}

// remove deletes a build context. It returns false if a running build uses the context.
func (c *cache) remove(key string) bool {
	release, _ := c.tryHold(key)
	if release == nil {
		return false
	}
	defer release()
	if err := os.RemoveAll(filepath.Join(c.dir, key)); err != nil {
		c.log.Warn("cannot remove the context of a build", zap.Error(err))
	}
	return true
}

// blobOf returns the blob with the content of a file.
func blobOf(f api.BuildFile) api.Blob { return api.Blob{Digest: "sha256:" + f.Hash, Size: f.Size} }

// adopt moves the contexts that lie directly in dir into the store.
func (c *cache) adopt(dir string) {
	entries, _ := os.ReadDir(dir) // The directory exists only after the first build.
	for _, e := range entries {
		from := filepath.Join(dir, e.Name())
		if !e.IsDir() || from == c.dir {
			continue
		}
		if os.MkdirAll(c.dir, 0o700) != nil || os.Rename(from, c.blobs.ScopeDir(e.Name())) != nil {
			_ = os.RemoveAll(from) // The client sends the files again.
		}
	}
}
