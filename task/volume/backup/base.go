package backup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// A base is a snapshot that only the moments of a continuous backup refer to. No listing has it, because it is read without a
// pause, and is a backup only together with the changes that follow it.

const (
	baseFolder = "bases"
	basePrefix = "base-"
)

func newBaseID(history string) string { return basePrefix + history + "-" + randomName(2*idRandomSize) }

func isBaseID(id string) bool { return strings.HasPrefix(id, basePrefix) && isPlainName(id) }

// isPlainName reports whether an ID can be the name of an object.
func isPlainName(id string) bool {
	return strings.Trim(id, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

// SaveStreamsAsBase is like Save, but stores a base of the history with a name.
func (r *Repository) SaveStreamsAsBase(ctx context.Context, history string, streams []Stream) (Snapshot, error) {
	return r.saveAs(ctx, newBaseID(history), streams, nil, nil)
}

// Unlisted is an object that only moments refer to: the record of a base, or a part of a segment.
type Unlisted struct {
	target.Object
	// ID is that of the base or the segment, and History the name of its history. Both are empty for the remains of an
	// interrupted write.
	ID, History string
}

func (r *Repository) unlistedFolder() string {
	if r.options.Volume == ChangesName {
		return segmentFolder
	}
	return baseFolder
}

// Unlisted returns the objects that only moments refer to.
func (r *Repository) Unlisted(ctx context.Context) (all []Unlisted, _ error) {
	objects, err := r.store.List(ctx, r.unlistedFolder())
	for _, o := range objects {
		id, _, _ := strings.Cut(o.Name, ".")
		switch {
		case isTemporary(o):
			all = append(all, Unlisted{Object: o})
		case isBaseID(id) || isSegmentID(id):
			all = append(all, Unlisted{Object: o, ID: id, History: strings.Split(id, "-")[1]})
		}
	}
	return all, err
}

// RemoveUnlisted removes objects, and then the data that no snapshot needs. It returns the number of bytes that it has freed.
func (r *Repository) RemoveUnlisted(ctx context.Context, objects []Unlisted) (freed int64, _ error) {
	if err := r.mayWrite(ctx); err != nil {
		return 0, err
	}
	var names []string
	for _, o := range objects {
		names = append(names, path.Join(r.unlistedFolder(), o.Name))
		freed += o.Size
	}
	if err := r.store.deleteInAnyOrder(ctx, names); err != nil {
		return 0, err
	}
	if r.options.Volume == ChangesName {
		return freed, nil
	}
	done, err := r.RemoveUnused(ctx)
	if errors.Is(err, ErrBusy) {
		err = nil // The next removal frees the space.
	}
	return freed + done.Freed, err
}

// keepBases protects the data of all bases.
func (c *pruner) keepBases(ctx context.Context) error {
	bases, err := c.Unlisted(ctx)
	if err != nil {
		return err
	}
	for _, base := range bases {
		if !isBaseID(base.ID) {
			continue
		}
		if _, err := c.keep(ctx, base.ID); err != nil {
			return err
		}
	}
	return nil
}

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

// readBlocks returns the blocks of each extent in the manifest of a snapshot that has them.
func (r *Repository) readBlocks(ctx context.Context, x *index, s record, extents int) ([][]tree.Extent, error) {
	parts, err := r.readChunks(ctx, x, splitIDs(s.Blocks))
	if err != nil {
		return nil, fmt.Errorf("read the blocks of backup %s: %w", s.ID, err)
	}
	d := tree.Decoder{Rest: slices.Concat(parts...)}
	blocks := make([][]tree.Extent, extents)
	for i := range blocks {
		blocks[i] = d.Extents()
	}
	if d.Err != nil {
		return nil, r.damaged(snapshotPath(s.ID), "has an invalid list of blocks: "+d.Err.Error())
	}
	return blocks, nil
}
