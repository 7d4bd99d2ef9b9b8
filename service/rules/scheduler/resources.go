package scheduler

import (
	"fmt"

	"github.com/docker/go-units"
)

// These are the filters for reserved resources. A resource counts as free if no task on the node has reserved
// it, regardless of actual usage.
type (
	memory int64 // bytes
	cpus   int64 // billionths of a CPU
)

func (n *node) freeMemory() int64 { return n.Description.Resources.MemoryBytes - n.memory }
func (n *node) freeCPUs() int64   { return n.Description.Resources.NanoCPUs - n.cpus }

func (f memory) accepts(n *node) bool { return n.freeMemory() >= int64(f) }

func (f memory) refusal(r refused) string {
	size := func(b int64) string { return units.BytesSize(float64(b)) }
	return insufficient("memory", r, r.most((*node).freeMemory, size), size(int64(f)))
}

func (f cpus) accepts(n *node) bool { return n.freeCPUs() >= int64(f) }

func (f cpus) refusal(r refused) string {
	cores := func(nano int64) string { return fmt.Sprintf("%.4g CPUs", float64(nano)/1e9) }
	return insufficient("CPU", r, r.most((*node).freeCPUs, cores), cores(int64(f)))
}

func insufficient(what string, r refused, free, reserved string) string {
	return fmt.Sprintf("insufficient %s%s: %s free, %s reserved by the service", what, r.on(), free, reserved)
}
