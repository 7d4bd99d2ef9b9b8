package backup

import (
	"context"
	"io"
	"math"
	"slices"
	"sort"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Scattered writes touch nearly all chunks of a database, but few of its blocks. So a backup that stores later, while a
// deployment waits for its copy of the changes, compares and copies blocks. It then makes each changed chunk from these
// blocks and from the parent's chunk.

// useBlocks gives the known files the blocks of the parent in place of its chunks. m must have only usable extents.
func (b *backup) useBlocks(m manifest) {
	b.patched = map[string][]tree.Extent{}
	for i, f := range m.files {
		if !slices.ContainsFunc(f.Extents, func(e tree.Extent) bool { return b.blocks.of[place{f.Path, e}] != nil }) {
			continue
		}
		b.patched[f.Path] = f.Extents
		m.files[i].Extents = nil
		for _, e := range f.Extents {
			blocks := b.blocks.of[place{f.Path, e}]
			if blocks == nil {
				blocks = []tree.Extent{e}
			}
			m.files[i].Extents = append(m.files[i].Extents, blocks...)
		}
	}
}

// loadBlocks reads the blocks of the parent. Without them, the backup only compares larger extents.
func (b *backup) loadBlocks(ctx context.Context, parent record, m manifest) {
	if len(parent.Blocks) == 0 {
		return
	}
	blocks, err := b.readBlocks(ctx, b.index, parent, len(m.chunks))
	if err != nil {
		return
	}
	for p := range m.fileExtents {
		if len(blocks[0]) > 0 {
			b.blocks.of[place{p.file.Path, *p.extent}] = blocks[0]
		}
		blocks = blocks[1:]
	}
}

// storePatched stores a file whose known extents are blocks, and sets its chunks in b.patched.
func (b *backup) storePatched(ctx context.Context, c *tree.Content) ([]tree.Extent, error) {
	before := b.patched[c.Path]
	kept := tree.Ranges(c.Kept)
	intact := tree.Within(before, kept)
	whole := []tree.Range{{Length: math.MaxInt64}}
	holes := tree.Subtract(tree.Subtract(whole, kept), c.Changed)

	var added []tree.Extent
	in := &patchedFile{ctx: ctx, backup: b, content: c, chunks: before}
	for _, r := range tree.Subtract(tree.Subtract(whole, holes), tree.Ranges(intact)) {
		in.offset = r.Offset
		chunks, err := b.storeRange(c, io.LimitReader(in, r.Length), r)
		if err != nil {
			return nil, err
		}
		added = append(added, chunks...)
	}
	b.patched[c.Path] = tree.Merge(intact, added)

	// No pass follows, so the capture needs no hashes, only the confirmation that its ranges are stored.
	stored := make([]tree.Extent, len(c.Changed))
	for i, r := range c.Changed {
		stored[i].Range = r
	}
	return stored, nil
}

// patchedFile reads the changed ranges of a file from a capture, and the rest from the parent's chunks. Its offset may
// only grow, and must not skip a changed range or reach a hole.
type patchedFile struct {
	ctx     context.Context
	backup  *backup
	content *tree.Content
	chunks  []tree.Extent
	offset  int64

	// next is the first changed range that was not read completely, and changed its reader once it is open.
	next    int
	changed io.Reader
	// loaded is the chunk whose data is in data.
	loaded tree.Extent
	data   []byte
}

func (f *patchedFile) Read(p []byte) (n int, err error) {
	ranges := f.content.Changed[f.next:]
	switch {
	case len(ranges) == 0:
		n, err = f.readKept(p)
	case f.offset < ranges[0].Offset:
		n, err = f.readKept(p[:min(int64(len(p)), ranges[0].Offset-f.offset)])
	default:
		if f.changed == nil {
			f.changed = f.content.Open(f.next)
		}
		n, err = io.ReadFull(f.changed, p[:min(int64(len(p)), ranges[0].End()-f.offset)])
		if f.offset+int64(n) == ranges[0].End() {
			f.next++
			f.changed = nil
		}
	}
	f.offset += int64(n)
	return n, err
}

func (f *patchedFile) readKept(p []byte) (int, error) {
	if f.offset >= f.loaded.End() {
		f.loaded = f.chunks[sort.Search(len(f.chunks), func(i int) bool { return f.chunks[i].End() > f.offset })]
		id := f.backup.chunks[place{f.content.Path, f.loaded}]
		err := f.backup.download(f.ctx, f.backup.index, []chunkID{*id}, &meter{}, func(_ chunkID, plain []byte) error {
			f.data = append(f.data[:0], plain...)
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	return copy(p, f.data[f.offset-f.loaded.Offset:]), nil
}
