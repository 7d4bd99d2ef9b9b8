package tree

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/zeebo/xxh3"
)

// maxPackedExtents is the number of extents above which a Catalog shares a file's slice instead of encoding it.
const maxPackedExtents = 64

// Catalog lists the files of a tree in about 80 bytes each, plus their paths. Reading or changing one file takes about the same
// time in a tree of any size. Each file can have a second, local stamp, which describes a copy of the file. The zero value
// is an empty catalog.
type Catalog struct {
	rows    table               // by pathKey
	links   table               // has the linkKey of each hard link
	extents map[string][]Extent // by path, for large files
	totals  Totals
}

// Totals summarizes files, so that the result does not depend on the order in which they were added and removed.
type Totals struct {
	Entries int
	Bytes   int64
	Extents int
	// Sum is a checksum of the entries and the hashes of their data. It does not cover stamps.
	Sum uint64
}

// Add adds a file to the totals.
func (t *Totals) Add(f *File) { t.count(f, checksum(f), 1) }

// Subtract undoes Add.
func (t *Totals) Subtract(f *File) { t.count(f, checksum(f), -1) }

func (t *Totals) count(f *File, sum uint64, sign int) {
	t.Entries += sign
	t.Bytes += int64(sign) * f.Size
	t.Extents += sign * len(f.Extents)
	t.Sum += uint64(sign) * sum
}

func checksum(f *File) uint64 { return f.Digest(0) }

// Digest returns a hash of the file's entry and extents, which also depends on seed.
func (f *File) Digest(seed uint64) uint64 {
	b := AppendEntry(make([]byte, 0, 128), &f.Entry)
	sum := xxh3.HashSeed(b, seed)
	for part := range slices.Chunk(f.Extents, 4096) {
		b = AppendExtents(b[:0], part)
		sum = xxh3.HashSeed(b, sum)
	}
	return sum
}

// HasSameContent reports whether two files differ at most in their stamps.
func (f *File) HasSameContent(other *File) bool {
	return f.Equal(&other.Entry) && slices.Equal(f.Extents, other.Extents)
}

// Totals summarizes all files.
func (c *Catalog) Totals() Totals { return c.totals }

func linkKey(target, path string) string { return target + "\x00" + path }

// Put adds or replaces a file. Its extents must not be modified afterwards.
func (c *Catalog) Put(f *File, local Stamp) {
	c.uncount(f.Path)
	sum := checksum(f)
	c.totals.count(f, sum, 1)
	entry, extents := f.Entry, f.Extents
	entry.Path = "-" // The key has the path.
	if len(extents) > maxPackedExtents {
		if c.extents == nil {
			c.extents = map[string][]Extent{}
		}
		c.extents[f.Path] = extents
		extents = nil
	}
	if f.Kind == Hardlink {
		c.links.set(linkKey(f.Target, f.Path), nil)
	}
	row := binary.LittleEndian.AppendUint64(make([]byte, 0, 256), sum)
	row = AppendStamp(AppendStamp(AppendEntry(row, &entry), f.Stamp), local)
	c.rows.set(pathKey(f.Path), AppendExtents(row, extents))
}

func (c *Catalog) decode(path string, row []byte) (f *File, local Stamp) {
	d := Decoder{Rest: row[8:]}
	f = &File{Entry: d.Entry(), Stamp: d.Stamp()}
	f.Path = path
	local = d.Stamp()
	f.Extents = d.Extents()
	if len(f.Extents) == 0 {
		f.Extents = c.extents[path]
	}
	return f, local
}

// Remove removes one entry, if it exists. The contents of a directory stay.
func (c *Catalog) Remove(path string) {
	c.uncount(path)
	c.rows.remove(pathKey(path))
}

// uncount removes everything about a file but its row.
func (c *Catalog) uncount(path string) {
	row, ok := c.rows.get(pathKey(path))
	if !ok {
		return
	}
	f, _ := c.decode(path, row)
	c.totals.count(f, binary.LittleEndian.Uint64(row), -1)
	delete(c.extents, path)
	if f.Kind == Hardlink {
		c.links.remove(linkKey(f.Target, path))
	}
}

// Get returns a copy of the file at path, or nil.
func (c *Catalog) Get(path string) (f *File, local Stamp) {
	if row, ok := c.rows.get(pathKey(path)); ok {
		return c.decode(path, row)
	}
	return nil, Stamp{}
}

// From returns copies of the files and their local stamps in the order of ComparePaths, beginning at a path. The catalog must
// not change meanwhile.
func (c *Catalog) From(path string) iter.Seq2[*File, Stamp] {
	return func(yield func(*File, Stamp) bool) {
		for key, row := range c.rows.from(pathKey(path)) {
			if !yield(c.decode(keyPath(string(key)), row)) {
				return
			}
		}
	}
}

// Files returns all files in the order of ComparePaths.
func (c *Catalog) Files() []File {
	files := make([]File, 0, c.totals.Entries)
	for f := range c.From(Root) {
		files = append(files, *f)
	}
	return files
}

// Below returns the paths in a directory other than Root, at all levels.
func (c *Catalog) Below(dir string) []string { return c.rows.pathsBelow(dir) }

// Linked returns the target of a hard link, or the hard links to any other file.
func (c *Catalog) Linked(path string) []string {
	if len(c.links.pages) == 0 {
		return nil
	}
	if f, _ := c.Get(path); f != nil && f.Kind == Hardlink {
		return []string{f.Target}
	}
	return c.links.suffixes(linkKey(path, ""))
}

// Differences compares two sorted lists. It returns the path of each file that differs, even if only in its stamp, with
// the file's position in after, or with -1 if the file was removed.
func Differences(before, after []File) iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		for old, i := before, 0; len(old) > 0 || i < len(after); {
			if i == len(after) || len(old) > 0 && ComparePaths(old[0].Path, after[i].Path) < 0 {
				if !yield(old[0].Path, -1) {
					return
				}
				old = old[1:]
				continue
			}
			f, isSame := &after[i], false
			if len(old) > 0 && old[0].Path == f.Path {
				isSame = old[0].Stamp == f.Stamp && old[0].HasSameContent(f)
				old = old[1:]
			}
			if !isSame && !yield(f.Path, i) {
				return
			}
			i++
		}
	}
}
