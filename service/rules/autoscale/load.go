package autoscale

import (
	"fmt"
	"math"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// warmUp is how long a task must have been running before its metrics count. Until then, its usage may be
	// high because it is starting, or low because it has few connections yet.
	warmUp = 20 * time.Second
	// firstWork is how long a new task must have been running before its metrics can add to the load of the
	// other tasks. Every 2 seconds, nodes send the CPU usage of the last 4 seconds.
	firstWork = 6 * time.Second
	// maxAge is the maximum age of metrics that the autoscaler uses. Nodes send metrics every 2 seconds, but
	// after a leader change they need a few seconds to find the new leader.
	maxAge = 15 * time.Second
	// tolerance is the fraction by which the load may exceed the target before replicas are added.
	tolerance = 0.05
	// maxRefill is the highest load that the remaining replicas may have after scaling down, as a fraction of
	// the target. The margin prevents flapping when the load hovers around the target.
	maxRefill = 0.8
	// saturated is the utilization at which tasks are considered to be using all the resources that they can
	// get. At that level, the metrics do not show how much more they need.
	saturated = 0.95
)

// Task is a running task with its resource usage metrics.
type Task struct {
	Since     time.Time // when the task started running
	Resources *swarm.ResourceRequirements
	Usage     api.TaskUsage // Usage.At is zero if the task has no metrics
	Silent    bool          // the task does not accept connections on any of its ports yet
}

// load is one metric that the autoscaler tracks, summed over all tasks whose metrics count.
type load struct {
	name   string
	target float64 // the target value per task
	total  float64
	tasks  int
	// newTotal and newTasks are the total load and the number of the tasks that have only just started
	// serving. Each such task contributes at most the average of the other tasks, because any excess may be
	// caused by its startup.
	newTotal float64
	newTasks int
	of       string // what the percentages are relative to; "" if the metric is an absolute number
	limited  bool   // tasks cannot use more than 100%
}

// loads returns the load for each metric that the settings have a target for. tasks are the tasks whose
// metrics count, and fresh are the tasks that have just started.
func (s *Settings) loads(tasks, fresh []Task) (all []load) {
	follow := func(name string, target float64, of func(Task) (share float64, of string, limited bool)) {
		if target == 0 {
			return
		}
		l := load{name: name, target: target}
		for _, t := range tasks {
			share, of, limited := of(t)
			l.total, l.of, l.limited, l.tasks = l.total+share, of, limited, l.tasks+1
		}
		for _, t := range fresh {
			share, _, _ := of(t)
			l.newTotal, l.newTasks = l.newTotal+min(share, l.total/float64(max(l.tasks, 1))), l.newTasks+1
		}
		all = append(all, l)
	}
	follow("CPU", s.CPU, cpuShare)
	follow("memory", s.Memory, memoryShare)
	follow("connections", s.Connections, func(t Task) (float64, string, bool) { return float64(t.Usage.Connections), "", false })
	return all
}

// cpuShare returns a task's CPU usage as a fraction of its limit. Without a limit, it uses the reservation,
// and without that one core, because many programs cannot use a second core.
func cpuShare(t Task) (share float64, of string, limited bool) {
	limits, reserved := resources(t.Resources)
	switch {
	case limits.NanoCPUs > 0:
		cores := float64(limits.NanoCPUs) / 1e9
		// Usage above the limit is a measurement error and must not cause scaling up.
		return min(t.Usage.CPU/cores, 1), fmt.Sprintf("the limit of %g cores", cores), true
	case reserved.NanoCPUs > 0:
		cores := float64(reserved.NanoCPUs) / 1e9
		return t.Usage.CPU / cores, fmt.Sprintf("the reservation of %g cores", cores), false
	}
	return t.Usage.CPU, "one core", true
}

// memoryShare returns a task's memory usage as a fraction of its limit. Without a limit, it uses the
// reservation, and without that the node's memory.
func memoryShare(t Task) (share float64, of string, limited bool) {
	limits, reserved := resources(t.Resources)
	base, of := float64(t.Usage.MemoryLimit), "the node's memory"
	if limits.MemoryBytes > 0 {
		base, of = float64(limits.MemoryBytes), "the limit of "+units.BytesSize(float64(limits.MemoryBytes))
	} else if reserved.MemoryBytes > 0 {
		base, of = float64(reserved.MemoryBytes), "the reservation of "+units.BytesSize(float64(reserved.MemoryBytes))
	}
	return float64(t.Usage.Memory) / max(base, 1), of, false
}

func resources(r *swarm.ResourceRequirements) (limits swarm.Limit, reserved swarm.Resources) {
	if r != nil {
		if r.Limits != nil {
			limits = *r.Limits
		}
		if r.Reservations != nil {
			reserved = *r.Reservations
		}
	}
	return limits, reserved
}

// more returns how many replicas the load needs, or 0 if the current n replicas are enough. The metrics of
// new tasks can only raise the result, never lower it.
func (l load) more(n int) int {
	return max(l.needs(n, l.total, l.tasks), l.needs(n, l.total+l.newTotal, l.tasks+l.newTasks))
}

// needs returns how many replicas are needed if the given number of tasks has the given total load, or 0 if n
// replicas are enough.
func (l load) needs(n int, total float64, tasks int) int {
	want := 0
	if total > float64(n)*l.target*(1+tolerance) {
		want = atMost(total, l.target)
	}
	if l.limited && l.target <= 1 && total >= float64(tasks)*saturated {
		want = max(want, 2*tasks)
	}
	return want
}

// fewer returns how many replicas would be enough if the service scaled down from n. Tasks whose metrics do
// not count are assumed to be at the target load.
func (l load) fewer(n int) int {
	busy := float64(max(0, n-l.tasks)) * l.target
	return atMost(l.total+busy, l.target*maxRefill)
}

// whyNotFewer explains why the service cannot scale down from n replicas. The reason is the load itself, the
// safety margin below the target, or tasks whose metrics do not count yet.
func whyNotFewer(loads []load, n int) string {
	needed, calm, counted := 0, 0, 0
	for _, l := range loads {
		needed, calm, counted = max(needed, atMost(l.total, l.target)), max(calm, atMost(l.total, l.target*maxRefill)), l.tasks
	}
	switch {
	case needed >= n:
		return "the load needs this many replicas"
	case calm >= n:
		return "with fewer replicas, the load would be close to the target"
	}
	return fmt.Sprintf("fewer replicas may be enough, but %d of %d tasks have no usable metrics yet and are assumed to be busy", n-counted, n)
}

// atMost returns how many replicas are needed so that each replica has at most the given load.
func atMost(total, each float64) int {
	const rounding = 1e-9
	return int(min(math.Ceil(total/each-rounding), api.MaxTasks))
}

func (l load) String() string {
	average := l.total / float64(l.tasks)
	if l.of == "" {
		return fmt.Sprintf("%.0f %s for each task, target %.0f", average, l.name, l.target)
	}
	return fmt.Sprintf("%s %.0f%% of %s, target %.0f%%", l.name, 100*average, l.of, 100*l.target)
}
