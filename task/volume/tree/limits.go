package tree

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
)

// Linux limits neither the total length of a path nor the depth of a directory tree, but this package needs
// limits. Each entry stores its full path, so memory use grows with path length times depth. Each directory
// level also uses one file descriptor.
const (
	// MaxPath is the maximum length of a path in a directory tree, in bytes.
	MaxPath = 32<<10 - 1
	// MaxDepth is the maximum number of components in a path.
	MaxDepth = 2048
	// MaxSymlink is the maximum length of a symlink target in bytes. Linux imposes this limit.
	MaxSymlink = 4095
	// maxSize is the maximum file size or offset. Adding two such values cannot overflow an int64.
	maxSize = math.MaxInt64 / 2
)

// maxWarnings is the maximum number of files that one operation lists individually in its warnings.
const maxWarnings = 10

// ErrUnsupported means that a directory tree contains a file that exceeds the limits on path length, depth or
// size. See Options.SkipUnsupported.
var ErrUnsupported = errors.New("not all files can be copied")

// exceededLimit returns a description of the limit that a file exceeds, or "" if the file is within all limits.
func exceededLimit(path, name string, depth int, size uint64, maxName int) string {
	switch {
	case len(path) > MaxPath:
		return fmt.Sprintf("its path is longer than %d bytes", MaxPath)
	case depth > MaxDepth:
		return fmt.Sprintf("it is more than %d levels deep", MaxDepth)
	case size > maxSize:
		return "its size is 4 EiB or more"
	case maxName > 0 && len(name) > maxName:
		return fmt.Sprintf("its name is longer than %d bytes", maxName)
	}
	return ""
}

// Warnings collects warning messages about individual files and is safe for concurrent use. It keeps only the
// first few messages and counts the rest.
type Warnings struct {
	mu    sync.Mutex
	texts []string
	more  int
}

// Add records a warning about a file. The warning consists of the file's path followed by message.
func (w *Warnings) Add(path, message string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.texts) == maxWarnings {
		w.more++
		return
	}
	w.texts = append(w.texts, strconv.Quote(shorten(path))+" "+message)
}

// List returns the collected warnings, or nil if there are none.
func (w *Warnings) List() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	texts := slices.Sorted(slices.Values(w.texts))
	if w.more > 0 {
		texts = append(texts, fmt.Sprintf("%d more files or directories are not copied completely", w.more))
	}
	return texts
}

// shorten replaces the middle of a very long path with "...", to keep messages readable.
func shorten(path string) string {
	const head, tail = 240, 60
	if len(path) <= head+tail {
		return path
	}
	return path[:head] + "..." + path[len(path)-tail:]
}
