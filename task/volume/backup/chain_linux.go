package backup

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// A chain needs a new base when replaying it would cost replayRatio times as much as restoring the volume. So bases add a
// third to the uploaded changes, and restoring any moment takes a few times as long as restoring a full backup.
const (
	replayRatio = 3
	// segmentCost is what the request for a segment costs, in bytes of data.
	segmentCost = 256 << 10
	// minChainCost keeps a small volume from getting a new base every few minutes.
	minChainCost = 128 << 20
	// maxChainAge lets deleted data expire, and limits the number of segments.
	maxChainAge = 24 * time.Hour
)

// Chain is the writer's end of a base and its segments. Only one segment at a time may use it.
type Chain struct {
	last link
	// paths has the stored path of each large file, by inode.
	paths map[uint64]string
}

// SaveBase stores dir as a base, while it is being written to. Of the options, it does not use those for a pause.
func (r *Repository) SaveBase(ctx context.Context, dir string, o BackupOptions) (Snapshot, Stats, error) {
	o.Busy = true
	o.isBase = true
	return r.Backup(ctx, dir, o)
}

// OpenChain returns the chain that continues a base or a segment, and the files of that snapshot.
func (r *Repository) OpenChain(ctx context.Context, id string) (*Chain, *tree.Catalog, error) {
	stored, err := r.replayChain(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	c := &Chain{last: stored.link, paths: map[uint64]string{}}
	files := new(tree.Catalog)
	for f := range stored.files {
		files.Put(&f, tree.Stamp{})
		if f.Size >= minBlockedFile {
			c.paths[f.Stamp.Inode] = f.Path
		}
	}
	return c, files, stored.checkSum(files.Totals())
}

// Last returns the newest snapshot of the chain.
func (c *Chain) Last() Snapshot { return c.last.Snapshot }

// HasSegments reports whether any changes follow the base.
func (c *Chain) HasSegments() bool { return len(c.last.Segments) > 0 }

// NeedsBase reports whether a new chain should replace this one. An idle volume never gets to that point.
func (c *Chain) NeedsBase() bool {
	return c.last.Cost >= max(replayRatio*c.last.Bytes, minChainCost) || c.last.Time.Sub(c.last.BaseTime) >= maxChainAge
}

// Series numbers the segments of one writer, so that a chain can name them in few bytes.
type Series struct {
	name string
	last uint64
}

// NewSeries returns a series with a random name, in the history with a name.
func NewSeries(history string) *Series {
	return &Series{name: segmentPrefix + history + "-" + randomName(2*idRandomSize)}
}
