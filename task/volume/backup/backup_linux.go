package backup

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// BackupOptions are the options of one backup. All are optional.
type BackupOptions struct {
	Pause tree.PauseFunc // pauses the writers; nil if nothing writes to the directory, or if Busy is set
	// Gather waits for the other backups that share the pause; see tree.Options.
	Gather func(context.Context) error
	// CheckPause can refuse a pause that would take too long; see tree.Options.
	CheckPause func(context.Context, time.Duration) error
	// Busy allows a backup of a directory that is being written to, without pausing the writers. The backup
	// is then not a point-in-time snapshot.
	Busy bool
	// SpoolDir is the directory that temporarily holds the changes that are read while the writers are paused.
	SpoolDir string
	Limit    int64       // Limit is the bandwidth limit in bytes per second.
	Progress func(Stats) // Progress is a callback that is called up to five times per second. It must not block.
	Node     string      // Node is stored in the snapshot's metadata, together with Labels.
	Labels   map[string]string
	// File limits the backup to the entry of this name in the directory.
	File string
	// Hashes, FirstPass, StoreLater and Captured are as in tree.Options.
	Hashes     *tree.HashCache
	FirstPass  *tree.FirstPass
	StoreLater bool
	Captured   func(pause time.Duration)
	// BeforeCommit is called when all data has been sent. If it returns an error, no snapshot is stored.
	BeforeCommit func() error

	isBase bool // see SaveBase
}

// Backup stores dir as a new snapshot. It reads only files that have changed since the last snapshot, and
// uploads only chunks that the repository does not have yet.
func (r *Repository) Backup(ctx context.Context, dir string, o BackupOptions) (Snapshot, Stats, error) {
	ctx = target.WithLimit(ctx, o.Limit)
	if err := r.mayWrite(ctx); err != nil {
		return Snapshot{}, Stats{}, err
	}
	l, err := r.lock(ctx, useLock)
	if err != nil {
		return Snapshot{}, Stats{}, err
	}
	defer l.release(ctx)
	b := &backup{Repository: r, meter: meter{progress: o.Progress}, chunks: map[place]*chunkID{}}
	b.record.Node, b.record.Labels = o.Node, o.Labels
	if err := b.run(ctx, dir, o); err != nil {
		return Snapshot{}, b.meter.stats, err
	}
	if o.BeforeCommit != nil {
		if err := o.BeforeCommit(); err != nil {
			return Snapshot{}, b.meter.stats, err
		}
	}
	if err := r.commit(ctx, l, b.record); err != nil {
		return Snapshot{}, b.meter.stats, err
	}
	return b.record.Snapshot, b.meter.stats, nil
}

// KnownFiles returns the files with which the next backup with StoreLater compares its directory.
func (r *Repository) KnownFiles(ctx context.Context) ([]tree.File, error) {
	index, err := r.loadIndex(ctx)
	if err != nil {
		return nil, err
	}
	b := &backup{Repository: r, index: index, chunks: map[place]*chunkID{}, blocks: newBlockHashes()}
	return b.loadParent(ctx)
}

// backup holds the state of one call to Backup.
type backup struct {
	*Repository
	meter    meter
	index    *index
	splitter *splitter
	chunks   map[place]*chunkID
	record   record
	blocks   *blockHashes // nil unless the snapshot is a base, or is stored later
	// patched has the chunks of the files that the capture compares block by block.
	patched map[string][]tree.Extent
}

// place identifies an extent of a file by path and position. The extent's hash alone is not enough, because
// it is easy to craft a file that has the same hash as another file.
type place struct {
	path   string
	extent tree.Extent
}

// run uploads all parts of the backup except the snapshot record.
func (b *backup) run(ctx context.Context, dir string, o BackupOptions) (err error) {
	if b.index, err = b.loadIndex(ctx); err != nil {
		return err
	}
	b.meter.stats.Warnings = b.warnings(b.index)
	if o.StoreLater && o.Pause != nil {
		b.blocks = newBlockHashes()
	}
	known, err := b.loadParent(ctx)
	if err != nil {
		return err
	}
	if o.isBase {
		b.record.ID = newBaseID(b.options.History.Name())
		b.blocks = newBlockHashes()
		forgetRecentFiles(known, time.Now())
	}
	u := b.newUploader(ctx, &b.meter)
	b.splitter = newSplitter(b.index, u)
	pause, err := b.capture(u.ctx, dir, tree.Options{
		Known:           known,
		Hashes:          o.Hashes,
		Store:           b.storeFile,
		Pause:           o.Pause,
		Gather:          o.Gather,
		CheckPause:      o.CheckPause,
		Busy:            o.Busy,
		File:            o.File,
		SpoolDir:        o.SpoolDir,
		StoreLater:      o.StoreLater,
		FirstPass:       o.FirstPass,
		Captured:        o.Captured,
		SkipUnsupported: true,
	})
	if err := u.finish(cmp.Or(err, b.splitter.wait())); err != nil {
		return err
	}
	b.meter.stats.Total, b.meter.stats.Pause, b.record.Added = b.record.Bytes, pause, b.meter.stats.Transferred
	return b.writeIndex(ctx, slices.Concat(b.index.packs, u.packs), b.index.files)
}

// loadParent chooses the ID of the new snapshot and returns the files of the previous snapshot. It omits
// extents whose chunks are lost or must not be reused, so that those extents are read and uploaded again.
func (b *backup) loadParent(ctx context.Context) ([]tree.File, error) {
	names, err := b.listSnapshotFolder(ctx)
	if err != nil {
		return nil, err
	}
	b.record.ID = names.nextID()
	if len(names.ids) == 0 {
		return nil, nil
	}
	last := names.ids[len(names.ids)-1]
	var m manifest
	parent, err := b.readRecord(ctx, last)
	if err == nil {
		m, err = b.readManifest(ctx, b.index, parent)
	}
	// A target that refuses downloads may still accept the new backup.
	if err != nil && ctx.Err() == nil {
		b.meter.stats.Warnings = append(b.meter.stats.Warnings, "all files are read again: "+err.Error())
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	b.meter.stats.Total = parent.Bytes
	if b.blocks != nil {
		b.loadBlocks(ctx, parent, m)
	}
	for p, id := range m.fileExtents {
		if b.index.usable(id) {
			b.chunks[place{p.file.Path, *p.extent}] = &id
		} else {
			p.file.Stamp, p.extent.Length = tree.Stamp{}, 0
		}
	}
	for i := range m.files {
		m.files[i].Extents = slices.DeleteFunc(m.files[i].Extents, func(e tree.Extent) bool { return e.Length == 0 })
	}
	if b.blocks != nil {
		b.useBlocks(m)
	}
	return m.files, nil
}

// capture stores the data and the manifest of dir, and returns how long the processes that write to dir were paused.
func (b *backup) capture(ctx context.Context, dir string, o tree.Options) (time.Duration, error) {
	b.record.Time = time.Now().UTC()
	if pause := o.Pause; pause != nil {
		o.Pause = func(ctx context.Context) (func() error, error) {
			defer func() { b.record.Time = time.Now().UTC() }()
			return pause(ctx)
		}
	}
	captured, err := tree.Capture(ctx, dir, o)
	if err := cmp.Or(err, b.splitter.wait()); err != nil {
		return 0, err
	}
	b.meter.mu.Lock() // The lock is needed because running uploads still report their progress.
	b.meter.stats.Warnings = append(b.meter.stats.Warnings, captured.Warnings...)
	b.meter.stats.Skipped = captured.Warnings
	b.meter.mu.Unlock()
	m := manifest{files: captured.Files}
	for i, f := range m.files {
		if chunks, isPatched := b.patched[f.Path]; isPatched && len(f.Extents) > 0 {
			m.files[i].Extents = chunks
		}
		for _, e := range m.files[i].Extents {
			m.chunks = append(m.chunks, *b.chunks[place{f.Path, e}])
			b.record.Bytes += e.Length
		}
	}
	b.record.Files, b.chunks = len(m.files)-1, nil
	b.record.Manifest, err = b.splitter.storeManifest(m)
	if err == nil && b.blocks != nil {
		b.record.Blocks, err = b.splitter.storeBytes(b.blocks.encode(m))
	}
	return captured.Pause, err
}

func (b *backup) storeFile(ctx context.Context, c *tree.Content) (extents []tree.Extent, _ error) {
	if _, isPatched := b.patched[c.Path]; isPatched {
		return b.storePatched(ctx, c)
	}
	for i, r := range c.Changed {
		chunks, err := b.storeRange(c, c.Open(i), r)
		if err != nil {
			return nil, err
		}
		extents = append(extents, chunks...)
	}
	return extents, nil
}

// storeRange stores a range of a file, and returns the extents of its chunks.
func (b *backup) storeRange(c *tree.Content, in io.Reader, r tree.Range) (extents []tree.Extent, _ error) {
	offset := r.Offset
	err := b.splitter.split(in, r.Length, func(chunk []byte) *chunkID {
		e := tree.Extent{Range: tree.Range{Offset: offset, Length: int64(len(chunk))}, Hash: tree.Sum(chunk)}
		id := new(chunkID)
		extents, offset, b.chunks[place{c.Path, e}] = append(extents, e), e.End(), id
		b.blocks.add(c, e, chunk)
		b.meter.add(len(chunk), 0)
		return id
	})
	return extents, err
}
