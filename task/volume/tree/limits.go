package tree

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
)

// Linux limits neither the length of a path nor the depth of a tree. Here, each entry has its
// whole path, so memory grows with their product, and each level takes a file descriptor.
const (
	// MaxPath is the longest path in a tree, in bytes.
	MaxPath = 32<<10 - 1
	// MaxDepth is the largest number of names in a path.
	MaxDepth = 2048
	// MaxSymlink is the longest target of a symlink. That is a limit of Linux.
	MaxSymlink = 4095
	// maxSize is the largest size or offset. The sum of two cannot overflow.
	maxSize = math.MaxInt64 / 2
)

// maxWarnings is how many entries the warnings of one operation name.
const maxWarnings = 10

// ErrUnsupported means that a tree has an entry beyond the limits. See Options.SkipUnsupported.
var ErrUnsupported = errors.New("not all files can be copied")

// Limits are lower limits for a reader that needs them. Zero means no further limit.
type Limits struct {
	Path int // bytes of a path
	Name int // bytes of one name
	// Reason is added to the message about a path that only these limits exclude.
	Reason string
}

// check returns why an entry cannot be part of a tree, or "" if it can.
func (l Limits) check(path, name string, depth int, size uint64) string {
	switch {
	case len(path) > MaxPath:
		return fmt.Sprintf("its path is longer than %d bytes", MaxPath)
	case depth > MaxDepth:
		return fmt.Sprintf("it is more than %d levels deep", MaxDepth)
	case size > maxSize:
		return "its size is 4 EiB or more"
	case l.Path > 0 && len(path) > l.Path:
		return fmt.Sprintf("its path is longer than %d bytes, %s", l.Path, l.Reason)
	case l.Name > 0 && len(name) > l.Name:
		return fmt.Sprintf("its name is longer than %d bytes", l.Name)
	}
	return ""
}

// Warnings collects messages about single entries, from several goroutines. It keeps only a few
// messages, and counts the others.
type Warnings struct {
	mu    sync.Mutex
	texts []string
	more  int
}

// Add adds a message that begins with the path.
func (w *Warnings) Add(path, message string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.texts) == maxWarnings {
		w.more++
		return
	}
	w.texts = append(w.texts, strconv.Quote(shorten(path))+" "+message)
}

// List returns the messages, or nil.
func (w *Warnings) List() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	texts := slices.Sorted(slices.Values(w.texts))
	if w.more > 0 {
		texts = append(texts, fmt.Sprintf("%d more files or directories are not copied completely", w.more))
	}
	return texts
}

// shorten leaves out the middle of a path that would fill a message.
func shorten(path string) string {
	const head, tail = 240, 60
	if len(path) <= head+tail {
		return path
	}
	return path[:head] + "..." + path[len(path)-tail:]
}
