package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// manifest is the list of files in a snapshot. Like file data, the manifest is stored in chunks, so that only
// its changed parts are uploaded.
type manifest struct {
	files  []tree.File
	chunks []chunkID // one chunk ID for each extent of each file, in order
}

// fileExtent is one extent (a contiguous range of data) of a file.
type fileExtent struct {
	file   *tree.File
	extent *tree.Extent
}

// fileExtents iterates over the extents of all files, together with the chunk ID of each extent.
func (m manifest) fileExtents(yield func(fileExtent, chunkID) bool) {
	n := 0
	for i := range m.files {
		for j := range m.files[i].Extents {
			if !yield(fileExtent{&m.files[i], &m.files[i].Extents[j]}, m.chunks[n]) {
				return
			}
			n++
		}
	}
}

func (m manifest) encode() (b []byte) {
	chunks := m.chunks
	for _, f := range m.files {
		b = tree.AppendExtents(tree.AppendStamp(tree.AppendEntry(b, &f.Entry), f.Stamp), f.Extents)
		b, chunks = appendIDs(b, chunks[:len(f.Extents)]), chunks[len(f.Extents):]
	}
	return b
}

// decodeManifest decodes the file entries of a manifest. On error, it also returns the entries that precede
// the invalid entry.
func decodeManifest(data []byte, files int) (manifest, error) {
	m := manifest{files: make([]tree.File, 0, files+1)}
	for len(data) > 0 {
		f, chunks, rest, err := decodeFile(data)
		if err != nil {
			return m, err
		}
		m.files = append(m.files, f)
		m.chunks = append(m.chunks, chunks...)
		data = rest
	}
	return m, nil
}

func decodeFile(data []byte) (f tree.File, chunks []chunkID, rest []byte, _ error) {
	d := tree.Decoder{Rest: data}
	f = tree.File{Entry: d.Entry(), Stamp: d.Stamp(), Extents: d.Extents()}
	if d.Err != nil {
		return f, nil, nil, d.Err
	}
	size := len(f.Extents) * len(chunkID{})
	if size > len(d.Rest) {
		return f, nil, nil, fmt.Errorf("%q lacks chunks", f.Path)
	}
	return f, splitIDs(d.Rest[:size]), d.Rest[size:], nil
}

func appendIDs(b []byte, ids []chunkID) []byte {
	for _, id := range ids {
		b = append(b, id[:]...)
	}
	return b
}

func splitIDs(b []byte) (ids []chunkID) {
	for ; len(b) >= len(chunkID{}); b = b[len(chunkID{}):] {
		ids = append(ids, chunkID(b))
	}
	return ids
}

// readManifest reads the list of files in a snapshot. If the error is ErrDamaged, it also returns the entries
// that are still readable.
func (r *Repository) readManifest(ctx context.Context, x *index, s record) (manifest, error) {
	parts, err := r.readChunks(ctx, x, splitIDs(s.Manifest))
	if err != nil {
		return salvageManifest(parts, x), fmt.Errorf("read the list of files of backup %s: %w", s.ID, err)
	}
	m, err := decodeManifest(slices.Concat(parts...), s.Files)
	if err != nil {
		return manifest{}, r.damaged(snapshotPath(s.ID), "has an invalid list of files: "+err.Error())
	}
	return m, nil
}

// readChunks returns the data of each chunk, or nil for a chunk that it could not read.
func (r *Repository) readChunks(ctx context.Context, x *index, ids []chunkID) ([][]byte, error) {
	parts := make([][]byte, len(ids))
	err := r.download(ctx, x, ids, &meter{}, func(id chunkID, plain []byte) error {
		for i := range ids {
			if ids[i] == id {
				parts[i] = slices.Clone(plain)
			}
		}
		return nil
	})
	return parts, err
}
