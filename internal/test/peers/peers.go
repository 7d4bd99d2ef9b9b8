// Package peers has code shared by the benchmarks of other orchestrators and stores, which "make bench-peers"
// runs. These benchmarks measure in the same way as shoal's own benchmarks. They are in a separate Go module,
// so that shoal does not depend on the other projects.
package peers

import (
	"syscall"
	"time"
)

// ProcessorTime returns the CPU time that this process has used. On a busy machine, CPU time is more
// meaningful than wall-clock time.
func ProcessorTime() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
