package membership

import (
	"maps"
	"sync"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// jobFailed logs and counts the failure of a leader's job.
func (m *Manager) jobFailed(f reconcile.Failure) {
	// This is only a warning, because raft refuses writes a moment before it reports that the leadership is lost.
	m.cfg.Log.Warn("a job of the leader failed; restarting it",
		zap.String("job", f.Job), zap.Duration("backoff", f.Backoff), zap.Error(f.Err))
	m.failures.add(f.Job, 1)
}

// JobFailures returns how often each of the leader's background jobs has failed on this manager. A job that
// has run without any error is included with a count of zero.
func (m *Manager) JobFailures() map[string]uint64 {
	m.failures.mu.Lock()
	defer m.failures.mu.Unlock()
	return maps.Clone(m.failures.byJob)
}

// failureCounts counts the failures of jobs by name, across leaderships.
type failureCounts struct {
	mu    sync.Mutex
	byJob map[string]uint64
}

func (c *failureCounts) add(job string, n uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byJob == nil {
		c.byJob = map[string]uint64{}
	}
	c.byJob[job] += n
}
