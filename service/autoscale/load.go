package autoscale

import (
	"fmt"
	"math"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"shoal/internal/api"
)

const (
	// warmUp is how long a task must have run for its figures to count. Before that it
	// may use much to start, or little because it has few connections yet.
	warmUp = 20 * time.Second
	// firstWork is how long a new task must have run for its figures to support that of the
	// others: nodes send, every 2 s, the CPU of the last four.
	firstWork = 6 * time.Second
	// maxAge is the age up to which figures count. Nodes send them every 2 s; after a change of
	// leader they need some seconds to find the next one.
	maxAge = 15 * time.Second
	// tolerance is how far the load may exceed the target before replicas are added.
	tolerance = 0.05
	// maxRefill is how full replicas may be, as a share of the target, after others were
	// removed. The distance to the target keeps load that hovers there from removing and
	// adding replicas by turns.
	maxRefill = 0.8
	// saturated is the share from which on tasks seem to use all that they can get. How
	// much more they need does not show.
	saturated = 0.95
)

// Task is a running task with its figures.
type Task struct {
	Since     time.Time // when it began to run
	Resources *swarm.ResourceRequirements
	Usage     api.TaskUsage // At is zero if there are no figures
	Silent    bool          // it accepts connections on none of its ports yet
}

// load is one figure that the autoscaler follows, over all tasks whose figures count.
type load struct {
	name   string
	target float64 // for each task
	total  float64
	tasks  int
	// newTotal and newTasks are those of tasks that have just begun to serve. Each has at most the
	// average of the others: what exceeds that may be its start.
	newTotal float64
	newTasks int
	of       string // what the percentages refer to; "" if the figure is a number
	limited  bool   // tasks cannot use more than 100 %
}

// loads returns the figures that the settings name, of tasks that count and of new ones.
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

// cpuShare returns what a task uses of its limit, else of its reservation, else of one core:
// many programs cannot use a second one.
func cpuShare(t Task) (share float64, of string, limited bool) {
	limits, reserved := resources(t.Resources)
	switch {
	case limits.NanoCPUs > 0:
		cores := float64(limits.NanoCPUs) / 1e9
		// More than the limit is an error of measurement, which must not add a replica.
		return min(t.Usage.CPU/cores, 1), fmt.Sprintf("the limit of %g cores", cores), true
	case reserved.NanoCPUs > 0:
		cores := float64(reserved.NanoCPUs) / 1e9
		return t.Usage.CPU / cores, fmt.Sprintf("the reservation of %g cores", cores), false
	}
	return t.Usage.CPU, "one core", true
}

// memoryShare returns what a task uses of its limit, else of its reservation, else of its
// node's memory.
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

// more returns how many replicas the load needs; 0 if n are enough. New tasks can only add to
// what the others show.
func (l load) more(n int) int {
	return max(l.needs(n, l.total, l.tasks), l.needs(n, l.total+l.newTotal, l.tasks+l.newTasks))
}

// needs is more for so many tasks that have a load in all.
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

// fewer returns how many replicas would do after a reduction from n. Tasks whose figures do
// not count are taken to be busy.
func (l load) fewer(n int) int {
	busy := float64(max(0, n-l.tasks)) * l.target
	return atMost(l.total+busy, l.target*maxRefill)
}

// whyNotFewer says why n replicas are not too many: the load itself, the distance to the target,
// or tasks whose figures do not count.
func whyNotFewer(loads []load, n int) string {
	needed, calm, counted := 0, 0, 0
	for _, l := range loads {
		needed, calm, counted = max(needed, atMost(l.total, l.target)), max(calm, atMost(l.total, l.target*maxRefill)), l.tasks
	}
	switch {
	case needed >= n:
		return "the load needs as many"
	case calm >= n:
		return "with fewer, the load would be close to the target"
	}
	return fmt.Sprintf("fewer may do, but %d of %d tasks do not count yet, and are taken to be busy", n-counted, n)
}

// atMost returns how many replicas are needed so that each has at most the given load.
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
