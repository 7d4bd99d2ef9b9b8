package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/fsevents"
	"github.com/shoal-cluster/shoal/task/volume/mirror"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/writes"
)

const (
	// streamExpiry is how long the state of a replication is kept without a job.
	streamExpiry = 2 * time.Minute
	// trackingRetry is the delay after a failed attempt to track writes.
	trackingRetry = time.Minute
)

// streams holds the state of replications between their jobs. It is only in memory: without it, the next round
// reads the changed files completely.
type streams struct {
	interval     time.Duration // the shortest time between the starts of two rounds
	longestPause time.Duration
	watchers     writes.Pool
	events       fsevents.Pool
	// turns has a lock for each stream. A job yields it, so that a last round need not wait.
	turns locks

	mu  sync.Mutex
	all map[streamKey]*stream
}

type streamKey struct{ volumes, to string }

func keyOf(job api.VolumeJob) streamKey {
	var names []string
	for _, v := range job.Volumes {
		names = append(names, v.Name)
	}
	return streamKey{strings.Join(names, "/"), job.To}
}

func (k streamKey) String() string { return k.volumes + " " + k.to }

// stream is the replication of a group of volumes to one node.
type stream struct {
	key    streamKey
	jobs   int // the number of jobs that run or wait; guarded by streams.mu, as is expiry
	expiry *time.Timer
	budget *pauseBudget
	// needsCheck is set if something else may have changed the replica.
	needsCheck atomic.Bool
	// isSuperseded is set if another transfer of one of the volumes has followed the last job. An activation needs the version
	// of that transfer, which may belong to a move or to a larger group.
	isSuperseded atomic.Bool

	isContinuous atomic.Bool
	// hasPlainWriter is set if a container that is not a task wrote the volumes when the last single job began.
	hasPlainWriter atomic.Bool
	source         atomic.Pointer[streamSource]

	// The stream's lock in streams.turns guards the following fields.
	volumes   map[string]*streamVolume
	last      api.JobResult // the result of the last complete transfer
	syncedAt  time.Time     // when the replica was last known to have all writes
	contactAt time.Time     // when the last complete transfer ended
	jobEndAt  time.Time
	nextAt    time.Time     // when the next round is due
	lastCheck time.Duration // how long it last took to find the volumes unchanged
	// isCommitted is set if the last transfer was complete. isIdle is set if the last round had nothing to send.
	isCommitted, isIdle bool
	longPauses          int    // the number of consecutive rounds that have reached the limit of a pause
	slow                string // see api.ReplicationReport

	repeats   int // the number of consecutive rounds that were discarded for a reason that passes
	disturbed disturbances

	failedFallbacks int
	fallbackRetryAt time.Time
}

// streamVolume is the state of one volume of a stream.
type streamVolume struct {
	local
	history mirror.History
	seen    record
	watcher *writes.Watcher
	// untracked is the reason why there is no watcher. unlisted is the reason why the kernel does not report the changed files.
	untracked, unlisted error
	retryAt             time.Time
	// isSingleFile is set if only one file of the directory is read, so that its other files need no tracking.
	isSingleFile bool
}

// streamSource is what a last round must know about a stream, because it cannot ask the engine or wait for the leader.
type streamSource struct {
	job     api.VolumeJob
	volumes map[string]local
}

// attach returns the stream of a job, and a function to call when the job has ended.
func (a *Agent) attach(ctx context.Context, job api.VolumeJob) (*stream, func(), error) {
	source := &streamSource{job: job, volumes: map[string]local{}}
	for _, volume := range job.Volumes {
		v, _, err := a.source(ctx, volume)
		if err != nil {
			return nil, nil, err
		}
		source.volumes[volume.Name] = v
	}
	s, release := a.streams.acquire(source)
	if job.Continuous == 0 {
		if writers, err := a.writers(ctx, job.Volumes); err == nil {
			s.hasPlainWriter.Store(slices.ContainsFunc(writers, func(u task.VolumeUser) bool { return u.TaskID == "" }))
		}
	}
	s.isSuperseded.Store(false)
	a.streams.supersede(job, s)
	return s, release, nil
}

func (ss *streams) acquire(source *streamSource) (*stream, func()) {
	key := keyOf(source.job)
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.all[key]
	if s == nil {
		s = &stream{key: key, budget: ss.budgetOf(key.volumes), volumes: map[string]*streamVolume{}}
		for name := range source.volumes {
			s.volumes[name] = &streamVolume{local: local{name: name}}
		}
		s.expiry = time.AfterFunc(streamExpiry, func() { ss.expire(key) })
		ss.all[key] = s
	}
	s.source.Store(source)
	return s, ss.hold(s)
}

// acquireAll returns all streams, each with the function that releases it.
func (ss *streams) acquireAll() map[*stream]func() {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	all := map[*stream]func(){}
	for _, s := range ss.all {
		all[s] = ss.hold(s)
	}
	return all
}

// hold keeps a stream from expiring until release is called. The caller holds ss.mu.
func (ss *streams) hold(s *stream) (release func()) {
	s.jobs++
	return func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		s.jobs--
		s.expiry.Reset(streamExpiry)
	}
}

func (ss *streams) isEmpty() bool {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return len(ss.all) == 0
}

func (ss *streams) budgetOf(volumes string) *pauseBudget {
	for key, s := range ss.all {
		if key.volumes == volumes {
			return s.budget
		}
	}
	return new(pauseBudget)
}

// expire removes a stream, unless it has a job.
func (ss *streams) expire(key streamKey) {
	ss.mu.Lock()
	s := ss.all[key]
	if s == nil || s.jobs > 0 {
		ss.mu.Unlock()
		return
	}
	delete(ss.all, key)
	ss.mu.Unlock()
	ss.untrackAll(s)
}

// supersede tells the other streams that a job writes to their replicas. own is the job's stream, or nil.
func (ss *streams) supersede(job api.VolumeJob, own *stream) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for key, s := range ss.all {
		for _, v := range job.Volumes {
			if s != own && key.to == job.To && s.volumes[v.Name] != nil {
				s.needsCheck.Store(true)
				s.isSuperseded.Store(true)
			}
		}
	}
}

// track starts to track the changed files and the written ranges of a volume, or starts again after a failure.
func (ss *streams) track(ctx context.Context, v *streamVolume, log *zap.Logger) {
	if v.watcher != nil {
		if err := v.watcher.Sync(); err != nil {
			log.Info("restarting write tracking", zap.String("directory", v.Dir), zap.Error(err))
			ss.untrackRanges(v)
		}
	}
	if time.Now().Before(v.retryAt) {
		return
	}
	hasFailedBefore := cmp.Or(v.unlisted, v.untracked) != nil
	if !v.isSingleFile {
		v.unlisted = v.history.Baseline.Track(&ss.events, v.Dir)
	}
	if v.watcher == nil {
		v.watcher, v.untracked = ss.watchers.Acquire(ctx, v.Dir)
		if v.untracked == nil {
			v.history.Hashes = tree.NewHashCache(v.watcher)
		}
	}
	if err := cmp.Or(v.unlisted, v.untracked); err != nil && ctx.Err() == nil {
		v.retryAt = time.Now().Add(trackingRetry)
		if !hasFailedBefore {
			log.Info("write tracking is not available", zap.String("directory", v.Dir), zap.Error(err))
		}
	}
}

func (ss *streams) untrackAll(s *stream) {
	for _, v := range s.volumes {
		ss.untrack(v)
	}
}

func (ss *streams) untrack(v *streamVolume) {
	v.history.Baseline.Untrack()
	ss.untrackRanges(v)
}

func (ss *streams) untrackRanges(v *streamVolume) {
	v.retryAt = time.Time{}
	if v.watcher != nil {
		v.history.Hashes.Close()
		v.history.Hashes = nil
		ss.watchers.Release(v.watcher)
		v.watcher = nil
	}
}

// whyUntracked says why a round has to read more than the changes of a volume. It returns "" if it does not.
func (v *streamVolume) whyUntracked() string {
	if v.unlisted != nil {
		return fmt.Sprintf("each round checks all files, because changes cannot be tracked (%v)", v.unlisted)
	}
	if v.untracked != nil {
		return fmt.Sprintf("changed files are read completely, because writes cannot be tracked (%v)", v.untracked)
	}
	return ""
}

// likelyLongPause names the usual causes of a long pause if changes are tracked. w may be nil.
func likelyLongPause(w *writes.Watcher) string {
	likely := "the disk may be overloaded, or the volume may have large files that are mapped into memory"
	if w != nil && !w.TracksDirectIO() {
		likely += ", or that get direct I/O, which needs Linux 6.4 or later"
	}
	return likely
}
