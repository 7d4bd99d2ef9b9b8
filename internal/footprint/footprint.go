// Package footprint returns memory that an idle process does not need to the operating system. The Go runtime keeps
// room for as much garbage as the next collection allows, even if the process has stopped allocating.
package footprint

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"golang.org/x/time/rate"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

const (
	checkInterval = 5 * time.Second
	// idleBytes is the most that an idle process allocates between two checks.
	idleBytes = 2 << 20
	// maxLiveHeap excludes large heaps, for which an additional collection costs too much processor time.
	maxLiveHeap = 64 << 20
	// A process that alternates between work and rest releases memory releaseBurst times, and then once in each
	// releaseInterval.
	releaseBurst    = 3
	releaseInterval = 2 * time.Minute
)

// Release collects garbage, returns the free heap to the operating system, and unmaps the pages of the executable.
func Release() {
	debug.FreeOSMemory()
	unmapExecutable()
}

// ReleaseWhenIdle calls Release whenever the process has become idle after some work, until ctx is canceled.
func ReleaseWhenIdle(ctx context.Context) {
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	s := newSchedule()
	for now := range poll.Every(ctx, checkInterval) {
		metrics.Read(heap)
		if s.isDue(now, heap[0].Value.Uint64(), heap[1].Value.Uint64()) {
			Release()
		}
	}
}

// schedule decides when to release memory.
type schedule struct {
	atCheck   uint64 // the total of allocated bytes at the last check
	hasWorked bool   // the process was busy since the last release
	limit     *rate.Limiter
}

func newSchedule() *schedule {
	return &schedule{limit: rate.NewLimiter(rate.Every(releaseInterval), releaseBurst)}
}

// isDue records a check, and reports whether to release memory now.
func (s *schedule) isDue(now time.Time, allocated, live uint64) bool {
	isIdle := allocated-s.atCheck <= idleBytes
	s.atCheck = allocated
	s.hasWorked = s.hasWorked || !isIdle
	if !isIdle || !s.hasWorked || live > maxLiveHeap || !s.limit.AllowN(now, 1) {
		return false
	}
	s.hasWorked = false
	return true
}
