// Package tree reads and writes a volume's directory with all file metadata. It also captures point-in-time
// snapshots of a directory that is in use.
//
// The package does not trust the directory, which a container may change at any moment. It also does not
// trust the entries that callers ask it to write. See ../mirror/DESIGN.md.
package tree

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Root is the path of the top-level directory of a directory tree.
const Root = "."

// Kind is the file type of an Entry. The numeric values are stored on disk and sent over the network, so they
// must not change.
type Kind uint8

// The file types that an Entry can have.
const (
	Directory Kind = iota + 1
	Regular
	Symlink
	Hardlink // additional name for an earlier entry; only Path and Target are set
	Fifo
	Socket
	CharDevice
	BlockDevice
)

// Entry describes one file or directory in a directory tree, with the metadata that is preserved when the
// tree is copied.
type Entry struct {
	Path     string // relative, slash-separated path; not necessarily valid UTF-8
	Kind     Kind
	Mode     uint32 // permissions, with the setuid, setgid and sticky bits
	UID, GID uint32
	Mtime    int64   // nanoseconds since 1970
	Size     int64   // size in bytes, for regular files only
	Device   uint64  // device number, for device nodes only
	Target   string  // target of a symlink; for a hard link, the first path of the linked file
	Xattrs   []Xattr // extended attributes, sorted by name
}

// Xattr is an extended attribute of a file. ACLs and file capabilities are stored as extended attributes.
type Xattr struct {
	Name  string
	Value []byte
}

// Stamp identifies a version of a file by its inode, size and timestamps, so that changes can be detected
// without reading the file. The zero Stamp does not match any stamp.
type Stamp struct {
	Inode              uint64
	Size, Mtime, Ctime int64
}

// Matches reports whether both stamps describe the same version of a file.
func (s Stamp) Matches(other Stamp) bool { return s == other && s != Stamp{} }

// File is an Entry together with the information needed to detect changes to the file's content.
type File struct {
	Entry
	// Stamp identifies the version of the file. A capture sets Stamp to zero if the file's content could
	// change without a change to its size or timestamps.
	Stamp Stamp
	// Extents are the hashed data ranges of the file. They are sorted and do not overlap. All other parts of
	// the file are sparse holes.
	Extents []Extent
}

// Equal reports whether two entries are the same in every field.
func (e *Entry) Equal(o *Entry) bool {
	return e.Path == o.Path && e.Kind == o.Kind && e.Mode == o.Mode && e.UID == o.UID && e.GID == o.GID &&
		e.Mtime == o.Mtime && e.Size == o.Size && e.Device == o.Device && e.Target == o.Target &&
		slices.EqualFunc(e.Xattrs, o.Xattrs, func(a, b Xattr) bool { return a.Name == b.Name && bytes.Equal(a.Value, b.Value) })
}

// CheckPath returns an error unless path is Root or a clean relative path below the root directory.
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

// Parent returns the path of the directory that contains path. The parent of Root is Root.
func Parent(path string) string {
	if i := strings.LastIndexByte(path, '/'); i >= 0 {
		return path[:i]
	}
	return Root
}

// ComparePaths defines the sort order of paths in a directory tree. Names within a directory are sorted
// bytewise, and each directory comes directly before its contents.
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
