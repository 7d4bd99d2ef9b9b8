package mirror

import (
	"fmt"
	"slices"

	"github.com/minio/minlz"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// blocks writes adjacent blocks of a file as they are.
func (w *frameWriter) blocks(extents []tree.Extent, data []byte) error {
	w.frame(frameData, tree.AppendExtents(w.body, extents))
	_, err := w.Write(data)
	return err
}

// compressedBlocks is like blocks, but compresses the data. That takes less processor time than encrypting, sending and
// journaling the bytes that it saves.
func (w *frameWriter) compressedBlocks(extents []tree.Extent, data []byte) error {
	var err error
	if w.compressed, err = minlz.Encode(w.compressed, data, minlz.LevelFastest); err != nil {
		return err
	}
	w.frame(frameCompressed, append(tree.AppendExtents(w.body, extents), w.compressed...))
	_, err = w.Write(nil) // The writer repeats its first error.
	return err
}

// blocks reads and verifies the data of a frameData or a frameCompressed. The returned bytes are valid until the next call.
func (r *frameReader) blocks(kind byte) ([]tree.Extent, []byte, error) {
	extents := r.Extents()
	if r.Err != nil {
		return nil, nil, r.Err
	}
	span := tree.Ranges(extents)
	if len(span) != 1 || span[0].Length > maxData {
		return nil, nil, fmt.Errorf("data must come in one range of at most %d bytes", maxData)
	}
	r.data = slices.Grow(r.data[:0], int(span[0].Length))[:span[0].Length]
	read := r.fill
	if kind == frameCompressed {
		read = r.decompress
	}
	if err := read(r.data); err != nil {
		return nil, nil, err
	}
	for _, e := range extents {
		if tree.Sum(r.data[e.Offset-span[0].Offset:][:e.Length]) != e.Hash {
			return nil, nil, errChecksum
		}
	}
	return extents, r.data, nil
}

// decompress fills data from the rest of the frame. It checks the length first, because the decoder would allocate any size.
func (r *frameReader) decompress(data []byte) error {
	if length, err := minlz.DecodedLen(r.Rest); err != nil || length != len(data) {
		return fmt.Errorf("the data is damaged: a compressed block does not have the %d bytes of its range", len(data))
	}
	decoded, err := minlz.Decode(data, r.Rest)
	if err != nil {
		return fmt.Errorf("the data is damaged: %w", err)
	}
	copy(data, decoded) // The decoder need not use the buffer.
	return nil
}
