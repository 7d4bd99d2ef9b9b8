package backup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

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
