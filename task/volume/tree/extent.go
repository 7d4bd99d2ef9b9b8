package tree

import (
	"github.com/zeebo/xxh3"
)

// MaxExtent is the maximum length of an extent in bytes. The limit exists because an extent must fit in memory.
const MaxExtent = 64 << 20

// Hash is an XXH3-128 hash of data. It detects changes and corruption, but not deliberate tampering.
type Hash [16]byte

// Sum returns the hash of data.
func Sum(data []byte) Hash { return xxh3.Hash128(data).Bytes() }

// Range is a byte range in a file.
type Range struct{ Offset, Length int64 }

// End returns the offset of the first byte after the range.
func (r Range) End() int64 { return r.Offset + r.Length }

// Extent is a byte range in a file together with the hash of the data in that range.
type Extent struct {
	Range
	Hash Hash
}

// Merge returns the extents of two sorted lists, sorted by offset. If one list is empty, the result is the other list.
func Merge(a, b []Extent) []Extent {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}
	all := make([]Extent, 0, len(a)+len(b))
	for _, e := range b {
		n := 0
		for n < len(a) && a[n].Offset < e.Offset {
			n++
		}
		all = append(append(all, a[:n]...), e)
		a = a[n:]
	}
	return append(all, a...)
}

// Ranges returns the byte ranges that the sorted extents cover. Adjacent extents are joined into one range.
func Ranges(extents []Extent) []Range {
	var all []Range
	for _, e := range extents {
		if last := len(all) - 1; last >= 0 && all[last].End() == e.Offset {
			all[last].Length += e.Length
		} else {
			all = append(all, e.Range)
		}
	}
	return all
}

// Subtract returns the parts of the ranges in a that the ranges in b do not cover. Each list must be sorted
// and must have no overlapping ranges.
func Subtract(a, b []Range) []Range {
	var rest []Range
	for _, r := range a {
		at := r.Offset
		for ; len(b) > 0 && b[0].Offset < r.End(); b = b[1:] {
			if b[0].Offset > at {
				rest = append(rest, Range{at, b[0].Offset - at})
			}
			if at = max(at, b[0].End()); at > r.End() {
				break // Keep b[0], because it may also overlap the next range of a.
			}
		}
		if at < r.End() {
			rest = append(rest, Range{at, r.End() - at})
		}
	}
	return rest
}

// cursor is a sorted list of ranges that is searched in ascending order.
type cursor []Range

// covers reports whether r lies entirely inside one of the ranges.
func (c *cursor) covers(r Range) bool {
	for len(*c) > 0 && (*c)[0].End() < r.End() {
		*c = (*c)[1:]
	}
	return len(*c) > 0 && (*c)[0].Offset <= r.Offset
}

// Within returns a new slice with the extents that lie entirely inside one of the given ranges.
func Within(extents []Extent, ranges []Range) []Extent {
	inside := make([]Extent, 0, len(extents))
	rest := cursor(ranges)
	for _, e := range extents {
		if rest.covers(e.Range) {
			inside = append(inside, e)
		}
	}
	return inside
}
