package volume

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/task/volume/mirror"
	"shoal/task/volume/tree"
	"shoal/task/volume/writes"
)

const (
	// streamExpiry is how long the state of a continuous replication is kept without a job.
	streamExpiry = 2 * time.Minute
	// trackingRetry is the delay after a failed attempt to track writes.
	trackingRetry = time.Minute
)

// streams holds the state of continuous replications between their jobs. It is only in memory: without it, the next round
// reads the changed files completely.
type streams struct {
	interval     time.Duration // the shortest time between the starts of two rounds
	longestPause time.Duration
	watchers     writes.Pool

	mu  sync.Mutex
	all map[streamKey]*stream
}

type streamKey struct{ volumes, to string }

// stream is the continuous replication of a group of volumes to one node.
type stream struct {
	jobs   int // the number of jobs that run or wait; guarded by streams.mu, as is expiry
	expiry *time.Timer
	budget *pauseBudget
	// needsCheck is set if something else may have changed the replica.
	needsCheck atomic.Bool

	running   contextMutex // guards the following fields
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

	failedFallbacks int
	fallbackRetryAt time.Time
}

// streamVolume is the state of one volume of a stream.
type streamVolume struct {
	history mirror.History
	dir     string
	record  record
	watcher *writes.Watcher
	// untracked is the reason why there is no watcher.
	untracked error
	retryAt   time.Time
}

// acquire returns the stream of a job, and a function to call when the job has ended.
func (ss *streams) acquire(job api.VolumeJob) (*stream, func()) {
	var names []string
	for _, v := range job.Volumes {
		names = append(names, v.Name)
	}
	key := streamKey{strings.Join(names, "/"), job.To}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.all[key]
	if s == nil {
		s = &stream{budget: ss.budgetOf(key.volumes), running: newContextMutex(), volumes: map[string]*streamVolume{}}
		for _, name := range names {
			s.volumes[name] = new(streamVolume)
		}
		s.expiry = time.AfterFunc(streamExpiry, func() { ss.expire(key) })
		ss.all[key] = s
	}
	s.jobs++
	return s, func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		s.jobs--
		s.expiry.Reset(streamExpiry)
	}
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
	for _, v := range s.volumes {
		ss.untrack(v)
	}
}

// invalidate makes the streams check the replicas that a single transfer has written to.
func (ss *streams) invalidate(job api.VolumeJob) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for key, s := range ss.all {
		for _, v := range job.Volumes {
			if key.to == job.To && s.volumes[v.Name] != nil {
				s.needsCheck.Store(true)
			}
		}
	}
}

// track starts to track the writes to a volume, or starts again after a failure.
func (ss *streams) track(ctx context.Context, v *streamVolume, log *zap.Logger) {
	if v.watcher != nil {
		err := v.watcher.Sync()
		if err == nil {
			return
		}
		log.Info("restarting write tracking", zap.String("directory", v.dir), zap.Error(err))
		ss.untrack(v)
	}
	if time.Now().Before(v.retryAt) {
		return
	}
	hasFailedBefore := v.untracked != nil
	v.watcher, v.untracked = ss.watchers.Acquire(ctx, v.dir)
	if v.untracked == nil {
		v.history.Hashes = tree.NewHashCache(v.watcher)
	} else if ctx.Err() == nil {
		v.retryAt = time.Now().Add(trackingRetry)
		if !hasFailedBefore {
			log.Info("write tracking is not available", zap.String("directory", v.dir), zap.Error(v.untracked))
		}
	}
}

func (ss *streams) untrack(v *streamVolume) {
	if v.watcher != nil {
		v.history.Hashes.Close()
		v.history.Hashes = nil
		ss.watchers.Release(v.watcher)
		v.watcher = nil
	}
}
