package mirror

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// index lists the files that a replica has.
type index struct {
	version string
	// files has the stamps (inode, size and timestamps, used to detect changes) that the files had at the source. Its local stamps
	// are those of the replica's own files, and are not sent to the source.
	files tree.Catalog
	// room is how many more entries and extents may be appended to the stored index before it is written anew.
	room     int
	sum      uint64   // the checksum of the stream that the index was read from or saved to
	omitted  uint64   // if not 0, the stream has no files, and stands for the files with this fingerprint
	warnings []string // the warnings of the commit that produced this index; not saved
	// wantsCompressed asks the sender to compress its response.
	wantsCompressed bool
}

const (
	maxVersion = 1024
	maxName    = 255
)

// fingerprint identifies the content of files. It is never 0.
func fingerprint(files *tree.Catalog) uint64 { return files.Totals().Sum | 1 }

// write writes the index to out and returns the checksum of the stream.
func (x *index) write(out io.Writer, withLocal bool) (uint64, error) {
	w := newFrameWriter(out, x.omitted)
	for f, local := range x.files.From(tree.Root) {
		if withLocal {
			w.indexEntry(f, f.Stamp, local)
		} else {
			w.indexEntry(f, f.Stamp)
		}
	}
	return w.endIndex(x)
}

func (w *frameWriter) indexEntry(f *tree.File, stamps ...tree.Stamp) {
	body := tree.AppendEntry(w.body, &f.Entry)
	for _, s := range stamps {
		body = tree.AppendStamp(body, s)
	}
	w.frame(frameEntry, body)
	for part := range slices.Chunk(f.Extents, 4096) {
		w.frame(frameExtents, tree.AppendExtents(w.body, part))
	}
}

// endIndex also names the longest path, and says that tree.Totals.Sum is accepted as a digest. Only senders before
// api.Version07 read these two fields.
func (w *frameWriter) endIndex(x *index) (uint64, error) {
	w.frame(frameEnd, appendUints(tree.AppendString(w.body, x.version), tree.MaxPath, flag(true), flag(x.wantsCompressed)))
	return w.sum, w.Flush()
}

// indexEntries reads up to a frameEnd. It passes a removed path as a file without a kind.
func (r *frameReader) indexEntries(each func(f *tree.File, local tree.Stamp) error) error {
	kind, err := r.next()
	for err == nil && kind != frameEnd {
		var f tree.File
		var local tree.Stamp
		if f, err = r.edit(kind); err != nil {
			return err
		}
		if len(r.Rest) > 0 {
			local = r.Stamp()
		}
		for kind, err = r.next(); err == nil && kind == frameExtents; kind, err = r.next() {
			if f.Extents, err = extend(f.Extents, r.Extents()); err != nil {
				return err
			}
		}
		if err == nil {
			err = each(&f, local)
		}
	}
	return err
}

// edit decodes a frameEntry, or a frameRemove as a file without a kind.
func (r *frameReader) edit(kind byte) (f tree.File, _ error) {
	switch kind {
	case frameEntry:
		f = tree.File{Entry: r.Entry(), Stamp: r.Stamp()}
	case frameRemove:
		f.Path = r.Path()
	default:
		return f, fmt.Errorf("unexpected frame of kind %d", kind)
	}
	return f, r.Err
}

func readIndex(in io.Reader) (index, error) {
	r, err := newFrameReader(in)
	if err != nil {
		return index{}, err
	}
	return r.index()
}

func (r *frameReader) index() (index, error) {
	x := index{omitted: r.base}
	checker := treeChecker{find: func(path string) *tree.File {
		f, _ := x.files.Get(path)
		return f
	}}
	err := r.indexEntries(func(f *tree.File, local tree.Stamp) error {
		err := checker.check(f)
		if err == nil {
			x.files.Put(f, local)
		}
		return err
	})
	if err != nil {
		return index{}, err
	}
	x.version = r.String("the version's length", maxVersion)
	r.optionalFlag() // the longest path
	r.optionalFlag() // tree.Totals.Sum
	x.wantsCompressed = r.optionalFlag()
	x.sum = r.sum
	if r.Err != nil {
		return index{}, r.Err
	}
	return x, nil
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
	checker := treeChecker{find: func(path string) *tree.File { return find(files, path) }}
	for i := range files {
		if err := checker.check(&files[i]); err != nil {
			return err
		}
	}
	return nil
}

// treeChecker checks the files of a tree one at a time.
type treeChecker struct {
	find  func(path string) *tree.File
	last  string
	above []string // the parent directories of the last file
}

func (c *treeChecker) check(f *tree.File) error {
	for parent := tree.Parent(f.Path); len(c.above) > 0 && c.above[len(c.above)-1] != parent; {
		c.above = c.above[:len(c.above)-1]
	}
	switch {
	case f.Kind == 0:
		return fmt.Errorf("%q has no kind", f.Path)
	case c.last != "" && tree.ComparePaths(c.last, f.Path) >= 0:
		return fmt.Errorf("%q is out of order", f.Path)
	case len(c.above) == 0 && f.Path != tree.Root:
		return fmt.Errorf("%q is in no directory", f.Path)
	case len(path.Base(f.Path)) > maxName:
		return fmt.Errorf("the name of %q has more than %d bytes", f.Path, maxName)
	case f.Kind == tree.Symlink && (f.Target == "" || strings.Contains(f.Target, "\x00")):
		return fmt.Errorf("%q cannot be a symlink to %q", f.Path, f.Target)
	case len(f.Extents) > 0 && f.Extents[len(f.Extents)-1].End() > f.Size:
		return fmt.Errorf("%q has data after its end", f.Path)
	case f.Kind == tree.Directory:
		c.above = append(c.above, f.Path)
	case f.Kind == tree.Hardlink:
		to := c.find(f.Target)
		if to == nil || to.Kind == tree.Directory || to.Kind == tree.Hardlink || tree.ComparePaths(to.Path, f.Path) > 0 {
			return fmt.Errorf("%q cannot be a hard link to %q", f.Path, f.Target)
		}
	}
	c.last = f.Path
	return nil
}

// digest returns a hash of the tree that results if files replace the part old of base. It lets the sender and the receiver
// confirm that they have the same tree. Unlike tree.Totals.Sum, it reads all entries.
func digest(base *tree.Catalog, old, files []tree.File) (sum uint64) {
	for f := range base.From(tree.Root) {
		for ; len(files) > 0 && tree.ComparePaths(files[0].Path, f.Path) < 0; files = files[1:] {
			sum = files[0].Digest(sum)
		}
		if len(old) > 0 && old[0].Path == f.Path {
			old = old[1:]
		} else {
			sum = f.Digest(sum)
		}
	}
	for i := range files {
		sum = files[i].Digest(sum)
	}
	return sum
}

// size returns the number of entries below the root, and the sum of their sizes.
func size(t tree.Totals) (count int, bytes int64) { return max(t.Entries-1, 0), t.Bytes }
