package tree

import (
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/writes"
)

// minCached is the size from which the hashes of a file are cached. A smaller file is read about as fast as it is opened.
const minCached = 128 << 10

// minCachedClosed replaces minCached for files that are known to have no writer. Most of them never change again.
const minCachedClosed = 4 << 20

// HashCache remembers the hashes of a directory's files from one capture to the next, and drops the hashes of ranges that
// are written. It describes the directory, not what was stored, so it stays valid when a capture or a transfer fails.
// Only one capture at a time may use it. A nil HashCache remembers nothing.
type HashCache struct {
	watcher *writes.Watcher
	files   map[uint64]*cachedFile // by inode
	inodes  map[string]uint64      // by path, for the files that visited has kept
}

type cachedFile struct {
	writes *writes.File
	last   *reading
}

// reading is what one pass has learned about a file. It is valid except for the writes that the next pass takes.
type reading struct {
	// extents have the hashes of the file's data. The slice is shared, and is never modified.
	extents []Extent
	// valid limits the extents to these ranges. Filtering the slice itself would make the pause longer.
	valid []Range
	// entry is set once extents cover all the data. stamp is zero unless it reveals each change of the metadata.
	entry *Entry
	stamp Stamp
}

func wholeFile() []Range { return []Range{{0, math.MaxInt64}} }

// set records extents that were found equal to the file's data.
func (r *reading) set(extents []Extent) {
	r.extents = extents
	r.valid = wholeFile()
}

// matcher returns a function that reports whether an extent is known to be current. It takes extents in ascending order.
func (r *reading) matcher() func(Extent) bool {
	extents, valid := r.extents, cursor(r.valid)
	return func(e Extent) bool {
		for len(extents) > 0 && extents[0].Offset < e.Offset {
			extents = extents[1:]
		}
		return len(extents) > 0 && extents[0] == e && valid.covers(e.Range)
	}
}

// NewHashCache returns an empty cache for a directory on the watcher's file system.
func NewHashCache(w *writes.Watcher) *HashCache {
	return &HashCache{watcher: w, files: map[uint64]*cachedFile{}, inodes: map[string]uint64{}}
}

// Fork returns a cache that starts with the same hashes, for a capture that runs beside those of h. No capture may be using h.
// The result must be closed, and reads whole files once the watcher is closed. It is nil if h is nil.
func (h *HashCache) Fork() *HashCache {
	if h == nil {
		return nil
	}
	fork := NewHashCache(h.watcher)
	for inode, f := range h.files {
		fork.files[inode] = &cachedFile{writes: f.writes.Fork(), last: new(*f.last)}
	}
	return fork
}

// Close stops watching the files.
func (h *HashCache) Close() {
	if h != nil {
		h.keepOnly(nil)
	}
}

// beginPass catches up with the writes, and forgets the files that no longer exist.
func (h *HashCache) beginPass(found []File) {
	if h != nil {
		h.sync()
		h.keepOnly(found)
	}
}

func (h *HashCache) sync() {
	if h != nil {
		_ = h.watcher.Sync() // After a failure, the changes of all files are unknown.
	}
}

// visited forgets the file that a path no longer has, or that is not worth keeping. It is for passes that do not list all files.
func (h *HashCache) visited(path string, now Stamp, hasWriter bool) {
	if h == nil {
		return
	}
	if before, ok := h.inodes[path]; ok && before != now.Inode {
		h.forget(before)
	}
	delete(h.inodes, path)
	if !hasWriter && now.Size < minCachedClosed {
		h.forget(now.Inode)
	} else if h.files[now.Inode] != nil {
		h.inodes[path] = now.Inode
	}
}

func (h *HashCache) forget(inode uint64) {
	if f := h.files[inode]; f != nil {
		f.writes.Close()
		delete(h.files, inode)
	}
}

func (h *HashCache) keepOnly(found []File) {
	gone := h.files
	h.files = make(map[uint64]*cachedFile, len(gone))
	for i := range found {
		if inode := found[i].Stamp.Inode; gone[inode] != nil {
			h.files[inode] = gone[inode]
			delete(gone, inode)
		}
	}
	for _, f := range gone {
		f.writes.Close()
	}
}

// confirms reports whether the file with the given stamp is equal to known, without opening the file.
func (h *HashCache) confirms(stamp Stamp, known *File) bool {
	if h == nil {
		return false
	}
	f := h.files[stamp.Inode]
	if f == nil || f.last.entry == nil || !f.last.stamp.Matches(stamp) || !f.writes.IsUnchanged() {
		return false
	}
	return f.last.entry.Equal(&known.Entry) && slices.Equal(f.last.extents, known.Extents)
}

// beginReading tells c which of its parts need not be read. It must be called before the file's data and holes are read.
func (h *HashCache) beginReading(c *Content, fd int, isPaused bool) {
	if h == nil || c.Size < minCached {
		return
	}
	id, err := h.watcher.Identify(fd)
	if err != nil {
		return // The file is read completely.
	}
	f := h.files[id.Inode]
	if f != nil && f.writes.ID != id {
		f.writes.Close()
		f = nil
	}
	if f == nil {
		f = &cachedFile{writes: h.watcher.Watch(id)}
		h.files[id.Inode] = f
	}
	if taken, isKnown := f.writes.Take(fd, isPaused); isKnown {
		written := make([]Range, len(taken))
		for i, r := range taken {
			written[i] = Range(r)
		}
		c.previous = f.last
		c.unwritten = Subtract(wholeFile(), written)
		c.reading.extents = f.last.extents
		c.reading.valid = Subtract(f.last.valid, written)
		if len(c.reading.extents) > 0 {
			_ = unix.Fadvise(fd, 0, 0, unix.FADV_RANDOM) // Reading ahead would only load unchanged data.
		}
	}
	f.last = c.reading
}
