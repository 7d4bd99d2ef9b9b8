package daemon

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// Go lets the heap grow by as much as is in use before it collects garbage. That is the right
// price for little memory, but the leader of a very large cluster has a gigabyte in use.

const (
	usualHeap    = 192 << 20 // up to here, Go's default applies
	usualPercent = 100
	leastPercent = 15 // with less, collecting would take most of a busy leader's time
	percentStep  = 5  // each change stops the process for a moment

	// A small heap would be collected many times per second while the process allocates much. Until that
	// is over, it may have the garbage of a second, up to this.
	busyGarbage = 192 << 20
	leastHeap   = 16 << 20 // a smaller one counts as this, as it may soon be larger
)

// gcPercent returns by how much a heap may grow before the next collection, see GOGC. A large
// one may have as much garbage as a usual one, or leastPercent. rate is how many bytes are
// allocated per second.
func gcPercent(inUse, rate uint64) int {
	if inUse <= usualHeap {
		return usualPercent * int(max(1, min(rate, busyGarbage)/max(inUse, leastHeap)))
	}
	percent := int(usualPercent * usualHeap / inUse)
	return max(leastPercent, percent/percentStep*percentStep)
}

// limitHeap applies gcPercent until ctx ends, unless the user has set how Go collects garbage.
func limitHeap(ctx context.Context) error {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return nil
	}
	defer debug.SetGCPercent(usualPercent)
	check := time.NewTicker(time.Second)
	defer check.Stop()
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(heap)
	for now, allocated := usualPercent, heap[1].Value.Uint64(); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-check.C:
		}
		metrics.Read(heap)
		inUse, all := heap[0].Value.Uint64(), heap[1].Value.Uint64()
		if p := gcPercent(inUse, all-allocated); p != now {
			debug.SetGCPercent(p)
			now = p
		}
		allocated = all
	}
}
