package backup

import (
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// A change is found by comparing hashes, so it is as large as the extent that it touches. A base therefore also stores the
// hashes of small blocks, for the files that are likely to be overwritten: the large ones that were written recently.
const (
	blockSize      = 8 << 10
	minBlockedFile = 1 << 20
	recentWrite    = 24 * time.Hour
	// maxBaseBlocks limits the memory for these hashes to 64 MiB.
	maxBaseBlocks = 2 << 20
)

// blockHashes collects the blocks of the chunks that a backup reads.
type blockHashes struct {
	of    map[place][]tree.Extent
	count int
}

func newBlockHashes() *blockHashes { return &blockHashes{of: map[place][]tree.Extent{}} }

// forgetRecentFiles makes a capture read the known files that should get the hashes of their blocks.
func forgetRecentFiles(known []tree.File, now time.Time) {
	left := int64(maxBaseBlocks * blockSize)
	for i, f := range known {
		if f.Size >= minBlockedFile && now.Sub(time.Unix(0, f.Mtime)) < recentWrite && left > 0 {
			left -= dataSize(&f)
			known[i].Stamp = tree.Stamp{}
			known[i].Extents = nil
		}
	}
}

// add hashes the blocks of a chunk. It does nothing if h is nil.
func (h *blockHashes) add(c *tree.Content, e tree.Extent, chunk []byte) {
	if h == nil || c.Size < minBlockedFile || h.count >= maxBaseBlocks {
		return
	}
	blocks := make([]tree.Extent, 0, len(chunk)/blockSize+2)
	for at := e.Offset; at < e.End(); {
		length := min(blockSize-at%blockSize, e.End()-at)
		blocks = append(blocks, tree.Extent{Offset: at, Length: length, Hash: tree.Sum(chunk[at-e.Offset:][:length])})
		at += length
	}
	h.of[place{c.Path, e}] = blocks
	h.count += len(blocks)
}

// encode returns a list of blocks for each extent of a manifest.
func (h *blockHashes) encode(m manifest) (b []byte) {
	left := maxBaseBlocks // Blocks of the parent count, too.
	for p := range m.fileExtents {
		blocks := h.of[place{p.file.Path, *p.extent}]
		left -= len(blocks)
		if left < 0 {
			blocks = nil
		}
		b = tree.AppendExtents(b, blocks)
	}
	return b
}
