package backup

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/tidwall/btree"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// piece is an extent together with the place of its data.
type piece struct {
	tree.Extent
	chunk    *chunkID
	position int
}

// replay applies the edits of segments to the list of files of a base. It reads no file data.
type replay struct {
	base manifest
	// firstExtent has, for each file of the base, the position of its first extent in base.chunks and in blocks.
	firstExtent []int
	blocks      [][]tree.Extent
	// edited has the entries that differ from the base, and nil for those that were removed.
	edited map[string]*editedFile
}

type editedFile struct {
	entry  tree.Entry
	stamp  tree.Stamp
	pieces btree.Map[int64, piece] // by offset
}

func newReplay(base manifest, blocks [][]tree.Extent) *replay {
	r := &replay{base: base, blocks: blocks, firstExtent: make([]int, len(base.files)), edited: map[string]*editedFile{}}
	for i := 1; i < len(base.files); i++ {
		r.firstExtent[i] = r.firstExtent[i-1] + len(base.files[i-1].Extents)
	}
	return r
}

// basePieces returns the pieces of a file of the base.
func (r *replay) basePieces(file int) (pieces []piece) {
	for i, e := range r.base.files[file].Extents {
		n := r.firstExtent[file] + i
		if len(r.blocks[n]) == 0 {
			pieces = append(pieces, piece{Extent: e, chunk: &r.base.chunks[n]})
		}
		for _, block := range r.blocks[n] {
			pieces = append(pieces, piece{Extent: block, chunk: &r.base.chunks[n], position: int(block.Offset - e.Offset)})
		}
	}
	return pieces
}

// file returns the present version of an entry for changes, or nil if there is none.
func (r *replay) file(path string) *editedFile {
	if f, isEdited := r.edited[path]; isEdited {
		return f
	}
	i, exists := slices.BinarySearchFunc(r.base.files, path, func(f tree.File, path string) int { return tree.ComparePaths(f.Path, path) })
	if !exists {
		return nil
	}
	f := &editedFile{entry: r.base.files[i].Entry, stamp: r.base.files[i].Stamp}
	for _, p := range r.basePieces(i) {
		f.pieces.Load(p.Offset, p)
	}
	r.edited[path] = f
	return f
}

// apply applies the edits of one part. frames has the IDs of the part's frames.
func (r *replay) apply(edits []edit, frames []chunkID) error {
	// A renamed file refers to its former path as it was before any of the edits.
	added := make([][]piece, len(edits))
	for i, e := range edits {
		for j, extent := range e.Extents {
			p, err := r.locate(extent, e.sources[j], frames)
			if err != nil {
				return err
			}
			added[i] = append(added[i], p)
		}
	}
	for i, e := range edits {
		if e.isRemoved {
			r.edited[e.Path] = nil
			continue
		}
		f := r.file(e.Path)
		if f == nil {
			f = new(editedFile)
			r.edited[e.Path] = f
		}
		f.entry, f.stamp = e.Entry, e.Stamp
		for _, hole := range tree.Subtract([]tree.Range{{Length: math.MaxInt64}}, e.data) {
			f.drop(hole)
		}
		for _, p := range added[i] {
			f.drop(p.Range)
			f.pieces.Set(p.Offset, p)
		}
	}
	return nil
}

func (r *replay) locate(e tree.Extent, s source, frames []chunkID) (piece, error) {
	if s.formerPath == "" {
		return piece{Extent: e, chunk: &frames[s.frame], position: s.position}, nil
	}
	if former := r.file(s.formerPath); former != nil {
		if p, _ := former.pieces.Get(e.Offset); p.Extent == e {
			return p, nil
		}
	}
	return piece{}, fmt.Errorf("%q has no extent at %d", s.formerPath, e.Offset)
}

// drop removes the pieces that overlap a range. A capture replaces only whole extents, so no part of them is still needed.
func (f *editedFile) drop(r tree.Range) {
	var offsets []int64
	f.pieces.Descend(r.End()-1, func(offset int64, p piece) bool {
		if p.End() > r.Offset {
			offsets = append(offsets, offset)
		}
		return offset > r.Offset
	})
	for _, offset := range offsets {
		f.pieces.Delete(offset)
	}
}

// files iterates over the resulting entries in the order of tree.ComparePaths, each with a piece for each of its extents.
func (r *replay) files(yield func(tree.File, []piece) bool) {
	paths := slices.SortedFunc(maps.Keys(r.edited), tree.ComparePaths)
	for i := 0; i < len(r.base.files) || len(paths) > 0; {
		var f tree.File
		var pieces []piece
		if len(paths) == 0 || i < len(r.base.files) && tree.ComparePaths(r.base.files[i].Path, paths[0]) < 0 {
			f, pieces = r.base.files[i], r.basePieces(i)
			i++
		} else {
			if i < len(r.base.files) && r.base.files[i].Path == paths[0] {
				i++
			}
			edited := r.edited[paths[0]]
			paths = paths[1:]
			if edited == nil {
				continue
			}
			f, pieces = tree.File{Entry: edited.entry, Stamp: edited.stamp}, edited.pieces.Values()
		}
		f.Extents = make([]tree.Extent, len(pieces))
		for j, p := range pieces {
			f.Extents[j] = p.Extent
		}
		if !yield(f, pieces) {
			return
		}
	}
}
