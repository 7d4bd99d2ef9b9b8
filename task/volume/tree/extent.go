package tree

import (
	"cmp"
	"slices"

	"github.com/zeebo/xxh3"
)

// MaxExtent is the greatest length of an extent, which must fit into memory.
const MaxExtent = 64 << 20

// Hash is the XXH3-128 of some data. It detects changes and damage, but not forgery.
type Hash [16]byte

// Sum returns the hash of data.
func Sum(data []byte) Hash { return xxh3.Hash128(data).Bytes() }

// Range is a part of a file.
type Range struct{ Offset, Length int64 }

// End returns the offset after the range.
func (r Range) End() int64 { return r.Offset + r.Length }

// Extent is a range whose data is known.
type Extent struct {
	Range
	Hash Hash
}

// Merge returns the extents of both lists in order. It may reuse a.
func Merge(a, b []Extent) []Extent {
	if len(a) == 0 {
		return b
	}
	a = append(a, b...)
	slices.SortFunc(a, func(x, y Extent) int { return cmp.Compare(x.Offset, y.Offset) })
	return a
}

// Ranges returns what sorted extents cover, with neighbors joined.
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

// Subtract returns the parts of a that are not in b. Both are sorted and free of overlaps.
func Subtract(a, b []Range) []Range {
	var rest []Range
	for _, r := range a {
		at := r.Offset
		for ; len(b) > 0 && b[0].Offset < r.End(); b = b[1:] {
			if b[0].Offset > at {
				rest = append(rest, Range{at, b[0].Offset - at})
			}
			if at = max(at, b[0].End()); at > r.End() {
				break // b[0] may reach into the next range
			}
		}
		if at < r.End() {
			rest = append(rest, Range{at, r.End() - at})
		}
	}
	return rest
}

// Within returns a new list of the extents that lie wholly in one of the ranges.
func Within(extents []Extent, ranges []Range) []Extent {
	inside := make([]Extent, 0, len(extents))
	for _, e := range extents {
		for len(ranges) > 0 && ranges[0].End() < e.End() {
			ranges = ranges[1:]
		}
		if len(ranges) > 0 && ranges[0].Offset <= e.Offset {
			inside = append(inside, e)
		}
	}
	return inside
}
