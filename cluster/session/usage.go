package session

import (
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// maxUsages is the maximum number of usage reports in one frame, which keeps the frame smaller than maxFrame.
	maxUsages = 1000
	// usageLifetime is how long the leader keeps a usage report if no newer report replaces it. Nodes send a
	// report every 2 s.
	usageLifetime = time.Minute
)

// usageTable holds the latest resource usage report for each task. The table exists only in the leader's
// memory. After a leader change, the next reports from the nodes fill it again.
type usageTable struct {
	mu     sync.Mutex
	latest map[string]api.TaskUsage // latest is keyed by task ID.
	pruned time.Time
}

// add records a node's usage reports. Reports about tasks that run on other nodes are ignored.
func (u *usageTable) add(v *store.View, nodeID string, reports []api.TaskUsage, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if now.Sub(u.pruned) > usageLifetime {
		for id, r := range u.latest {
			if now.Sub(r.At) > usageLifetime {
				delete(u.latest, id)
			}
		}
		u.pruned = now
	}
	if u.latest == nil {
		u.latest = map[string]api.TaskUsage{}
	}
	for _, r := range reports {
		if t, ok := v.Tasks.Get(r.TaskID); ok && t.NodeID == nodeID {
			r.At = now
			u.latest[r.TaskID] = r
		}
	}
}

// Usage returns the latest resource usage report for a task. Nodes report every 2 s, and only for tasks whose
// service has the label shoal.autoscale. ok is false if no report arrived within the last minute. Callers
// that need more recent data should check the report's At field.
func (s *Server) Usage(taskID string) (usage api.TaskUsage, ok bool) {
	s.usage.mu.Lock()
	defer s.usage.mu.Unlock()
	usage, ok = s.usage.latest[taskID]
	return usage, ok && time.Since(usage.At) <= usageLifetime
}

// Usage queues resource usage reports for tasks. They replace any reports that have not been sent yet,
// because only the latest reports matter.
func (o *Outbox) Usage(reports []api.TaskUsage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.usage = reports
	o.ready.Notify()
}

// takeUsage returns the frames for the queued usage reports. The caller must hold the lock.
func (o *Outbox) takeUsage() (frames []nodeFrame) {
	for len(o.usage) > 0 {
		n := min(len(o.usage), maxUsages)
		frames = append(frames, nodeFrame{Usage: o.usage[:n]})
		o.usage = o.usage[n:]
	}
	return frames
}
