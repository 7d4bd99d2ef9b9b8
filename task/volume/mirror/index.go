package mirror

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"shoal/task/volume/tree"
)

// index lists the files that a replica has.
type index struct {
	version string
	// files is sorted by path. Each file has the stamp (inode, size and timestamps, used to detect changes)
	// that it had at the source.
	files []tree.File
	// local holds the stamps (inode, size and timestamps, used to detect changes) that the same files have in
	// the replica. They are not sent to the source.
	local    []tree.Stamp
	sum      uint64   // the checksum of the stream that the index was read from or saved to
	omitted  uint64   // if not 0, the stream has no files, and stands for the index with this checksum
	maxPath  int      // the maximum path length that the node that wrote the stream accepts
	warnings []string // the warnings of the commit that produced this index; not saved
}

const (
	maxVersion = 1024
	maxName    = 255
	// oldMaxPath is the maximum path length of older releases, whose index does not include the limit.
	oldMaxPath = 4095
)

// limits returns the limits of the node that wrote the index.
func (x *index) limits() tree.Limits {
	return tree.Limits{Path: x.maxPath, Name: maxName, Reason: "which is the limit until shoal is upgraded on the receiving node"}
}

// write writes the index to out and returns the checksum of the stream.
func (x *index) write(out io.Writer) (uint64, error) {
	w := newFrameWriter(out, x.omitted)
	for i := range x.files {
		f := &x.files[i]
		body := tree.AppendStamp(tree.AppendEntry(w.body, &f.Entry), f.Stamp)
		if x.local != nil {
			body = tree.AppendStamp(body, x.local[i])
		}
		w.frame(frameEntry, body)
		for part := range slices.Chunk(f.Extents, 4096) {
			w.frame(frameExtents, tree.AppendExtents(w.body, part))
		}
	}
	w.frame(frameEnd, appendUints(tree.AppendString(w.body, x.version), tree.MaxPath))
	return w.sum, w.Flush()
}

func readIndex(in io.Reader) (index, error) {
	var x index
	r, err := newFrameReader(in)
	for err == nil {
		var kind byte
		switch kind, err = r.next(); {
		case err != nil:
		case kind == frameEntry:
			if len(x.files) == cap(x.files) { // double the capacity, because append would copy the files four times as often
				x.files = slices.Grow(x.files, len(x.files))
			}
			x.files = append(x.files, tree.File{Entry: r.Entry(), Stamp: r.Stamp()})
			if len(r.Rest) > 0 {
				x.local = append(x.local, r.Stamp())
			}
		case kind == frameExtents && len(x.files) > 0:
			f := &x.files[len(x.files)-1]
			f.Extents, err = extend(f.Extents, r.Extents())
		case kind == frameEnd:
			x.version, x.sum = r.String("the version's length", maxVersion), r.sum
			x.omitted = r.base
			x.maxPath = oldMaxPath
			if len(r.Rest) > 0 {
				x.maxPath = int(min(r.number(), tree.MaxPath))
			}
			if err = errors.Join(r.Err, checkTree(x.files)); err == nil {
				return x, nil
			}
		default:
			err = fmt.Errorf("unexpected frame of kind %d", kind)
		}
	}
	return index{}, err
}

// extend appends more to extents. It returns an error unless the new extents come after the existing ones.
func extend(extents, more []tree.Extent) ([]tree.Extent, error) {
	if len(extents) == 0 {
		return more, nil
	}
	if len(more) > 0 && more[0].Offset < extents[len(extents)-1].End() {
		return nil, fmt.Errorf("the block at %d is out of order", more[0].Offset)
	}
	return append(extents, more...), nil
}

// find returns the file with the given path, or nil.
func find(files []tree.File, path string) *tree.File {
	if i, ok := position(files, path); ok {
		return &files[i]
	}
	return nil
}

func position(files []tree.File, path string) (int, bool) {
	return slices.BinarySearchFunc(files, path, func(f tree.File, path string) int { return tree.ComparePaths(f.Path, path) })
}

// checkTree returns an error unless the list of files describes a valid directory tree.
func checkTree(files []tree.File) error {
	var above []string // the parent directories of the current file
	for i := range files {
		f := &files[i]
		for parent := tree.Parent(f.Path); len(above) > 0 && above[len(above)-1] != parent; {
			above = above[:len(above)-1]
		}
		switch {
		case i > 0 && tree.ComparePaths(files[i-1].Path, f.Path) >= 0:
			return fmt.Errorf("%q is out of order", f.Path)
		case len(above) == 0 && f.Path != tree.Root:
			return fmt.Errorf("%q is in no directory", f.Path)
		case len(path.Base(f.Path)) > maxName:
			return fmt.Errorf("the name of %q has more than %d bytes", f.Path, maxName)
		case f.Kind == tree.Symlink && (f.Target == "" || strings.Contains(f.Target, "\x00")):
			return fmt.Errorf("%q cannot be a symlink to %q", f.Path, f.Target)
		case len(f.Extents) > 0 && f.Extents[len(f.Extents)-1].End() > f.Size:
			return fmt.Errorf("%q has data after its end", f.Path)
		case f.Kind == tree.Directory:
			above = append(above, f.Path)
		case f.Kind == tree.Hardlink:
			if to := find(files[:i], f.Target); to == nil || to.Kind == tree.Directory || to.Kind == tree.Hardlink {
				return fmt.Errorf("%q cannot be a hard link to %q", f.Path, f.Target)
			}
		}
	}
	return nil
}

// digest returns a hash of a file tree, which lets the sender and the receiver confirm that they have the same tree.
func digest(files []tree.File) uint64 {
	var sum uint64
	var b []byte
	for i := range files {
		b = tree.AppendEntry(b[:0], &files[i].Entry)
		sum = xxh3.HashSeed(b, sum)
		for part := range slices.Chunk(files[i].Extents, 4096) {
			b = tree.AppendExtents(b[:0], part)
			sum = xxh3.HashSeed(b, sum)
		}
	}
	return sum
}

// size returns the number of entries below the root, and the sum of their sizes.
func size(files []tree.File) (count int, bytes int64) {
	for i := range files {
		bytes += files[i].Size
	}
	return max(len(files)-1, 0), bytes
}
