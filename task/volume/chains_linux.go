package volume

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// chains holds the state of continuous backups between their jobs. It is only in memory: without it, the next job reads the
// list of files from the target, and compares the volume with that list.
type chains struct {
	connections idleCache[connectionKey, *connection]
	volumes     idleCache[chainKey, *chainVolume]
}

// connectionKey has the credentials, so that a job with other credentials gets another connection.
type connectionKey struct {
	target  api.BackupTarget
	dataKey secret.Value
	history string
}

// connection is an open target. Opening it for each job would triple the requests.
type connection struct {
	mu      sync.Mutex
	store   *target.Target
	changes *backup.Repository
}

func (c *connection) close() {
	if c.store != nil {
		_ = c.store.Close() // All writes have returned their results.
	}
}

// connect opens the target of a job, unless it is open.
func (a *Agent) connect(ctx context.Context, c *connection, job api.VolumeJob) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.store != nil {
		return nil
	}
	changes, store, err := a.open(ctx, job, backup.ChangesName)
	c.changes, c.store = changes, store
	return err
}

// chainKey identifies a volume at a target. Each target has its own data key.
type chainKey struct {
	dataKey secret.Value
	volume  string
}

// chainVolume is the state of one volume at one target.
type chainVolume struct {
	// turn guards all other fields.
	turn    contextMutex
	streams *streams
	streamVolume
	device uint64 // of the tracked directory
	// chain is nil until a job has opened it.
	chain *backup.Chain
	// isConsistent is false while the chain has only its base, which was read without a pause.
	isConsistent bool
	skipped      []string // the warnings of the last capture

	// The following fields are used for the first volume of a job.
	series    *backup.Series
	seriesOf  string // the name of the history of series
	disturbed disturbances
	lastWork  time.Duration
	// longPauses has the jobs that keep exceeding the pause, by the names of their volumes.
	longPauses map[string]longPauses
}

// longPauses counts consecutive jobs that have failed because of the limit of a pause.
type longPauses struct {
	count   int
	err     error
	retryAt time.Time
}

func (v *chainVolume) close() { v.streams.untrack(&v.streamVolume) }

// follow tracks the changes of a volume, and makes its chain end at the snapshot that the leader knows.
func (a *Agent) follow(ctx context.Context, v *chainVolume, m *backupMember, store *target.Target) (err error) {
	if m.source, err = a.backupSourceOf(ctx, m.JobVolume); err != nil {
		return err
	}
	var now unix.Stat_t
	if err := unix.Stat(m.source.dir, &now); err != nil {
		return fmt.Errorf("read volume %s: %w", m.Name, err)
	}
	if v.Dir != m.source.dir || v.device != uint64(now.Dev) {
		a.streams.untrack(&v.streamVolume)
		v.Dir, v.device = m.source.dir, uint64(now.Dev)
	}
	if v.chain == nil || v.chain.Last().ID != m.From {
		if err := a.openChain(ctx, v, m, store); err != nil {
			return err
		}
	}
	v.isSingleFile = m.source.file != ""
	a.streams.track(ctx, &v.streamVolume, a.Log)
	v.history.Baseline.Audit(auditSize)
	return nil
}

func (a *Agent) openChain(ctx context.Context, v *chainVolume, m *backupMember, store *target.Target) error {
	v.chain = nil
	repository, err := a.openRepository(ctx, store, m.job, m.Name, nil)
	if err != nil {
		return markLostChain(err)
	}
	chain, files, err := repository.OpenChain(ctx, m.From)
	if err != nil {
		return markLostChain(fmt.Errorf("continue the backup of volume %s: %w", m.Name, err))
	}
	v.history.Baseline.Reset(files)
	v.chain = chain
	v.isConsistent = chain.HasSegments()
	debug.FreeOSMemory() // The list of files takes far more memory while it is read than afterwards.
	return nil
}

// forkHashes returns what a continuous backup knows about the blocks of a volume, or nil. The caller must close the result.
func (c *chains) forkHashes(ctx context.Context, name, dir string) *tree.HashCache {
	v, release, exists := c.volumes.acquireAny(func(key chainKey) bool { return key.volume == name })
	if !exists {
		return nil
	}
	defer release(streamExpiry)
	// A round that waits for its target must not delay a deployment.
	ctx, cancel := context.WithTimeout(ctx, 2*shortPause)
	defer cancel()
	if v.turn.take(ctx) != nil {
		return nil
	}
	defer v.turn.release()
	if v.Dir != dir {
		return nil
	}
	return v.history.Hashes.Fork()
}

// markLostChain tells the leader to begin a new chain if the target no longer has the present one.
func markLostChain(err error) error {
	if errors.Is(err, backup.ErrDamaged) || errors.Is(err, backup.ErrNoSnapshot) || errors.Is(err, backup.ErrNoRepository) {
		return api.WithCode(err, api.ReasonChangesLost)
	}
	return err
}

// saveBase stores the files of a volume as the base of a new chain. It pauses nothing, and runs no commands.
func (a *Agent) saveBase(ctx context.Context, job api.VolumeJob, progress *atomic.Uint64) (r api.JobResult, _ error) {
	volume := job.Volumes[0]
	source, err := a.backupSourceOf(ctx, volume)
	if err != nil {
		return r, err
	}
	if err := checkOutside(job.Backup, volume.Name, source); err != nil {
		return r, err
	}
	repository, store, err := a.open(ctx, job, volume.Name)
	if err != nil {
		return r, err
	}
	defer func() { _ = store.Close() }()
	defer debug.FreeOSMemory()
	base, _, err := repository.SaveBase(ctx, source.dir, backup.BackupOptions{
		File:     source.file,
		Limit:    int64(job.Limit),
		Node:     a.hostname(),
		Labels:   source.labelsOf(volume),
		Progress: func(s backup.Stats) { progress.Store(uint64(s.Transferred)) },
	})
	r.Snapshots = []api.VolumeSnapshot{backup.Listing{}.Describe(base)}
	return r, err
}
