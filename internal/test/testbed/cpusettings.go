package testbed

import (
	"os"
	"testing"
)

// Most programs in a testbed are short-lived Go programs, such as runc. With their default settings, they spend a
// fifth of their CPU time on garbage collection and on waking threads.
const (
	lateCollection = "GOGC=400"
	oneThread      = "GOMAXPROCS=1"
)

// minHostsForThreads is the size from which a testbed has a daemon with several threads.
const minHostsForThreads = 3

// cpuSettings returns the environment variables that save CPU time for a program on this host.
func (h *Host) cpuSettings(argv []string) []string {
	bed := h.bed
	switch {
	case !bed.savesCPU:
		return nil
	case !isShoalProgram(argv):
		return []string{lateCollection, oneThread}
	case bed.measuresShoal:
		return nil
	case isShoal(argv) && len(bed.hosts) >= minHostsForThreads && h == bed.hosts[0]:
		// Some races show only if goroutines run at the same time. The first host is usually the leader.
		return nil
	}
	// shoal runs as it does on a host with one processor. It tunes its own garbage collection, which GOGC would turn off.
	return []string{oneThread}
}

// measuresShoal reports whether a test is a benchmark or a soak test, for which shoal gets all processors.
func measuresShoal(t testing.TB) bool {
	_, isBenchmark := t.(*testing.B)
	return isBenchmark || os.Getenv("SHOAL_SOAK") != "" || os.Getenv("SHOAL_SOAK_FOR") != ""
}
