// Package writes learns from the kernel's tracepoints which parts of files on ext4 were written. It may report parts that
// have not changed. Whenever it could have missed a write, it reports that the changes are unknown. See ../DESIGN.md.
package writes

import (
	"maps"
	"math/bits"
	"slices"
)

// blockSize is the unit in which writes are recorded.
const blockSize = 16 << 10

// Range is a byte range in a file.
type Range struct{ Offset, Length int64 }

// blockSet is a sparse bitmap of the blocks of a file. Each value has the bits of 64 blocks.
type blockSet map[int64]uint64

func (s blockSet) add(r Range) {
	for block := r.Offset / blockSize; block*blockSize < r.Offset+r.Length; block++ {
		s[block/64] |= 1 << (block % 64)
	}
}

func (s blockSet) addAll(other blockSet) {
	for i, word := range other {
		s[i] |= word
	}
}

// ranges returns the blocks in ascending order. Adjacent blocks are joined.
func (s blockSet) ranges() (all []Range) {
	for _, i := range slices.Sorted(maps.Keys(s)) {
		for word := s[i]; word != 0; word &= word - 1 {
			offset := (i*64 + int64(bits.TrailingZeros64(word))) * blockSize
			if last := len(all) - 1; last >= 0 && all[last].Offset+all[last].Length == offset {
				all[last].Length += blockSize
			} else {
				all = append(all, Range{offset, blockSize})
			}
		}
	}
	return all
}
