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

// index says what a copy has.
type index struct {
	version  string
	files    []tree.File  // in order, with the stamps that they had at the source
	local    []tree.Stamp // the stamps of the same files in the copy; not sent
	sum      uint64       // of the stream that it was read from, or saved to
	maxPath  int          // the longest path that the node which wrote the stream accepts
	warnings []string     // of the commit that made it; not saved
}

const (
	maxVersion = 1024
	maxName    = 255
	// oldMaxPath is the limit of releases whose index does not name one.
	oldMaxPath = 4095
)

// write returns the checksum of the stream.
func (x *index) write(out io.Writer) (uint64, error) {
	w := newFrameWriter(out, 0)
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
			if len(x.files) == cap(x.files) { // append would copy them four times as often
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

// extend appends extents, which must come after the others.
func extend(extents, more []tree.Extent) ([]tree.Extent, error) {
	if len(extents) == 0 {
		return more, nil
	}
	if len(more) > 0 && more[0].Offset < extents[len(extents)-1].End() {
		return nil, fmt.Errorf("the block at %d is out of order", more[0].Offset)
	}
	return append(extents, more...), nil
}

// find returns the file of a path, or nil.
func find(files []tree.File, path string) *tree.File {
	if i, ok := position(files, path); ok {
		return &files[i]
	}
	return nil
}

func position(files []tree.File, path string) (int, bool) {
	return slices.BinarySearchFunc(files, path, func(f tree.File, path string) int { return tree.ComparePaths(f.Path, path) })
}

// checkTree returns an error unless a directory could have exactly these files.
func checkTree(files []tree.File) error {
	var above []string // the directories that lead to the current file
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

// digest lets both sides confirm that they mean the same tree.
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
