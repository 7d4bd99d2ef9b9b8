// Package growth has test helpers that detect code whose cost per item rises with the number of items.
package growth

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// Prepare sets up a test scenario with n items, and returns a function that processes all items once.
type Prepare func(t testing.TB, n int) (run func())

// Bench runs a benchmark with n items and with ten times as many. It reports the CPU time per item, which
// depends less on other load on the machine than wall-clock time does. It also reports the ratio between the
// two results as "growth", where 1 means that the total cost is linear.
func Bench(b *testing.B, n int, prepare Prepare) {
	var few float64
	for _, size := range []int{n, 10 * n} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			run := prepare(b, size)
			var began time.Duration
			for rounds := 0; b.Loop(); rounds++ {
				if rounds == 0 {
					runtime.GC() // Collect the garbage from the setup before the measurement starts.
					began = processorTime(b)
				}
				run()
			}
			each := float64(processorTime(b)-began) / float64(b.N*size) / 1000
			b.ReportMetric(each, "cpu-µs/item")
			b.ReportMetric(0, "ns/op") // Reporting 0 hides the default ns/op metric.
			if size == n {
				few = each
			} else if few > 0 {
				b.ReportMetric(each/few, "growth")
			}
		})
	}
}

func processorTime(t testing.TB) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// Check fails the test if ten times as many items allocate more than twice as much memory per item. It counts
// all allocated bytes, not the memory in use. This detects work that is repeated for each item, without
// depending on timing.
func Check(t *testing.T, n int, prepare Prepare) {
	t.Helper()
	few, many := allocated(t, n, prepare), allocated(t, 10*n, prepare)
	t.Logf("%.0f bytes per item of %d, %.0f of %d", few, n, many, 10*n)
	if many > 2*few {
		t.Errorf("an item of %d needs %.0f bytes, one of %d %.0f: something is done again for each", n, few, 10*n, many)
	}
}

func allocated(t *testing.T, n int, prepare Prepare) float64 {
	t.Helper()
	run := prepare(t, n)
	run() // The first run only warms up caches.
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run()
	runtime.ReadMemStats(&after)
	return float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
}
