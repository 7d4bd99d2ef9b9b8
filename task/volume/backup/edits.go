package backup

import (
	"encoding/binary"
	"math"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// edit is the change of one entry in a segment.
type edit struct {
	// File has only its path if isRemoved is set. Its extents are only those that are new.
	tree.File
	isRemoved bool
	// data has all ranges of the file that are not holes.
	data []tree.Range
	// sources has the place of each new extent's data.
	sources []source
}

// source is a position in a frame of the same part, or else the file that had the same extent before the segment.
type source struct {
	frame, position int
	formerPath      string
}

// newExtents returns the extents of a file that its earlier version does not have. Both lists are sorted.
func newExtents(before, after []tree.Extent) (added []tree.Extent) {
	for _, e := range after {
		for len(before) > 0 && before[0].Offset < e.Offset {
			before = before[1:]
		}
		if len(before) == 0 || before[0] != e {
			added = append(added, e)
		}
	}
	return added
}

func appendEdit(b []byte, e edit) []byte {
	if e.isRemoved {
		return tree.AppendString(append(b, 0), e.Path)
	}
	b = tree.AppendStamp(tree.AppendEntry(append(b, 1), &e.Entry), e.Stamp)
	b = binary.AppendUvarint(b, uint64(len(e.data)))
	for _, r := range e.data {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(r.Offset)), uint64(r.Length))
	}
	b = tree.AppendExtents(b, e.Extents)
	for _, s := range e.sources {
		if s.formerPath != "" {
			b = tree.AppendString(append(b, 0), s.formerPath)
		} else {
			b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.frame+1)), uint64(s.position))
		}
	}
	return b
}

// decodeEdits decodes the edits of a part that has a number of frames.
func decodeEdits(data []byte, frames int) (edits []edit, _ error) {
	d := tree.Decoder{Rest: data}
	for len(d.Rest) > 0 {
		if d.Uint("the kind of an edit", 1) == 0 {
			edits = append(edits, edit{Path: d.Path(), isRemoved: true})
			continue
		}
		e := edit{Entry: d.Entry(), Stamp: d.Stamp()}
		for range d.Uint("number of ranges", uint64(len(d.Rest))) {
			e.data = append(e.data, tree.Range{Offset: d.Size("offset"), Length: d.Size("length")})
		}
		e.Extents = d.Extents()
		for range e.Extents {
			e.sources = append(e.sources, decodeSource(&d, frames))
		}
		edits = append(edits, e)
	}
	return edits, d.Err
}

func decodeSource(d *tree.Decoder, frames int) source {
	number := d.Uint("the number of a frame", uint64(frames))
	if number == 0 {
		return source{formerPath: d.Path()}
	}
	return source{frame: int(number) - 1, position: int(d.Uint("a position in a frame", math.MaxInt32))}
}
