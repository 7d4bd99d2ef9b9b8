package daemon

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

// By default, Go lets the heap double before it collects garbage. That is a good trade-off for a small heap,
// but not for the leader of a very large cluster, which has a gigabyte in use.

const (
	usualHeap    = 192 << 20 // up to this heap size, Go's default GOGC applies
	usualPercent = 100
	leastPercent = 15 // with a lower GOGC, garbage collection would take most of a busy leader's CPU time
	percentStep  = 5  // change GOGC in coarse steps, because each change briefly pauses the process

	// With a high allocation rate, a small heap would be collected many times per second. While the rate is
	// high, the heap may accumulate one second's worth of garbage, up to this many bytes.
	busyGarbage = 192 << 20
	leastHeap   = 16 << 20 // a smaller heap is treated as this size, because it may grow soon

	idleRate = 1 << 20 // a process that allocates fewer bytes per second counts as idle
)

// gcPercent returns the percentage by which the heap may grow before the next garbage collection; see GOGC. A
// heap larger than usualHeap may accumulate only as many bytes of garbage as a heap of that size, but the
// percentage is never lower than leastPercent. rate is the number of bytes allocated per second.
func gcPercent(inUse, rate uint64) int {
	if inUse <= usualHeap {
		return usualPercent * int(max(1, min(rate, busyGarbage)/max(inUse, leastHeap)))
	}
	percent := int(usualPercent * usualHeap / inUse)
	return max(leastPercent, percent/percentStep*percentStep)
}

// limitHeap keeps adjusting the garbage collector's target percentage (GOGC) to the heap size until ctx is
// canceled. It changes nothing if the user has set GOGC or GOMEMLIMIT.
func limitHeap(ctx context.Context) error {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return nil
	}
	defer debug.SetGCPercent(usualPercent)
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(heap)
	for now, allocated := usualPercent, heap[1].Value.Uint64(); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.Next(time.Second):
		}
		metrics.Read(heap)
		inUse, all := heap[0].Value.Uint64(), heap[1].Value.Uint64()
		if p := gcPercent(inUse, all-allocated); p != now {
			debug.SetGCPercent(p)
			now = p
		}
		if now == usualPercent && all-allocated < idleRate {
			// The size of the live heap is measured by collections, and a higher allocation rate soon causes one.
			awaitCollection(ctx)
			metrics.Read(heap)
		}
		allocated = heap[1].Value.Uint64()
	}
}

// awaitCollection returns after the next garbage collection, or when ctx is canceled.
func awaitCollection(ctx context.Context) {
	collected := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected)
	select {
	case <-ctx.Done():
	case <-collected:
	}
}
