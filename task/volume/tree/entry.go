// Package tree reads and writes the directory of a volume with all its metadata, and
// captures one point in time of a directory that is in use.
//
// It trusts neither the directory, which a container may change at any moment, nor the
// entries that it is asked to write. See ../mirror/DESIGN.md.
package tree

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Root is the path of a tree's top directory.
const Root = "."

// Kind is the type of an entry. The values are stored and sent.
type Kind uint8

// The kinds of entries.
const (
	Directory Kind = iota + 1
	Regular
	Symlink
	Hardlink // a further name of an earlier entry; it has only Path and Target
	Fifo
	Socket
	CharDevice
	BlockDevice
)

// Entry is a name in a tree, with the metadata that a copy keeps.
type Entry struct {
	Path     string // relative, with slashes; not necessarily UTF-8
	Kind     Kind
	Mode     uint32 // permissions, with the setuid, setgid and sticky bits
	UID, GID uint32
	Mtime    int64   // nanoseconds since 1970
	Size     int64   // of a regular file
	Device   uint64  // of a device node
	Target   string  // what a symlink says; the path of a hard link's first name
	Xattrs   []Xattr // sorted by name
}

// Xattr is an extended attribute. ACLs and file capabilities are such attributes.
type Xattr struct {
	Name  string
	Value []byte
}

// Stamp identifies a state of a file without reading it. The zero value matches nothing.
type Stamp struct {
	Inode              uint64
	Size, Mtime, Ctime int64
}

// Matches reports whether both stamps are of the same state.
func (s Stamp) Matches(other Stamp) bool { return s == other && s != Stamp{} }

// File is an entry with what is known of its content.
type File struct {
	Entry
	// Stamp is zero after a capture if the file could change without changing its stamp.
	Stamp Stamp
	// Extents are sorted and do not overlap. The rest of the file is holes.
	Extents []Extent
}

// Equal reports whether two entries are the same in every field.
func (e *Entry) Equal(o *Entry) bool {
	return e.Path == o.Path && e.Kind == o.Kind && e.Mode == o.Mode && e.UID == o.UID && e.GID == o.GID &&
		e.Mtime == o.Mtime && e.Size == o.Size && e.Device == o.Device && e.Target == o.Target &&
		slices.EqualFunc(e.Xattrs, o.Xattrs, func(a, b Xattr) bool { return a.Name == b.Name && bytes.Equal(a.Value, b.Value) })
}

// CheckPath returns an error unless path is Root or the plain form of a path below it.
func CheckPath(path string) error {
	if len(path) > MaxPath {
		return fmt.Errorf("path %.60q... is longer than %d bytes", path, MaxPath)
	}
	if strings.Count(path, "/") >= MaxDepth {
		return fmt.Errorf("path %.60q... is more than %d levels deep", path, MaxDepth)
	}
	if path == Root {
		return nil
	}
	for name := range strings.SplitSeq(path, "/") {
		if name == "" || name == "." || name == ".." || strings.IndexByte(name, 0) >= 0 {
			return fmt.Errorf("%q is not a path within a volume", path)
		}
	}
	return nil
}

// Parent returns the path of the directory that has path. Root is its own parent.
func Parent(path string) string {
	if i := strings.LastIndexByte(path, '/'); i >= 0 {
		return path[:i]
	}
	return Root
}

// ComparePaths defines the order of a tree: the names of a directory by their bytes, and
// each directory directly before its content.
func ComparePaths(a, b string) int {
	switch {
	case a == b:
		return 0
	case a == Root:
		return -1
	case b == Root:
		return 1
	}
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}
