package console

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/usageview"
)

// load holds the resource usage of all nodes and of the tasks on one node. It is kept between renderings of a
// page, because computing a rate requires two samples.
type load struct {
	watch, watchTasks *usageview.Watch
	nodes, tasks      map[string]usageview.Row // The keys are node IDs and task IDs.
	disks             map[string]gauge         // The keys are node IDs.
}

const (
	// loadEvery is how often nodes are asked for their resource usage. The second sample is taken earlier,
	// after loadSoon, so that rates are available quickly.
	loadEvery = 10 * time.Second
	loadSoon  = time.Second
)

// firstRenderTimeout is how long the first rendering of a page waits for nodes to respond. Slower responses appear in
// later live updates.
const firstRenderTimeout = 300 * time.Millisecond

// withShortTimeout returns a copy of the page request (visit) with a short timeout, for queries to nodes that
// may be busy or down. Live update streams get no timeout.
func (v *visit) withShortTimeout() (*visit, context.CancelFunc) {
	if strings.Contains(v.Header.Get("Accept"), "text/event-stream") {
		return v, func() {}
	}
	ctx, cancel := context.WithTimeout(v.Context(), firstRenderTimeout)
	brief := *v
	brief.Request = v.WithContext(ctx)
	return &brief, cancel
}

// load returns the resource usage of the nodes and caches it for a short time. The result is empty if the
// query fails.
func (v *visit) load(tasksOf string) *load {
	last, _ := v.kept["load"].value.(*load)
	lasts := loadEvery
	if last == nil {
		lasts = loadSoon
		last = &load{watch: usageview.NewWatch(usageview.Nodes), watchTasks: usageview.NewWatch(usageview.Tasks)}
	}
	now, err := cachedForVisit(v, "load", lasts, func() (*load, error) {
		used, err := v.cluster.Usage(v.Context(), endpoint.ServiceFilter{})
		if err != nil {
			return nil, err
		}
		last.observe(used, tasksOf)
		return last, nil
	})
	if err != nil {
		return &load{}
	}
	return now
}

func (l *load) observe(used api.ClusterUsage, tasksOf string) {
	nodes, _ := l.watch.Observe(used)
	l.nodes, l.disks = byID(nodes), map[string]gauge{}
	for _, n := range used.Nodes {
		if u := n.Usage; u != nil {
			l.disks[n.ID] = sizeGauge("Disk", u.Disk, u.DiskSize)
		}
	}
	if tasksOf != "" {
		used.Tasks = slices.DeleteFunc(used.Tasks, func(t api.TaskFigures) bool { return t.Node != tasksOf })
		tasks, _ := l.watchTasks.Observe(used)
		l.tasks = byID(tasks)
	}
}

func byID(rows []usageview.Row) map[string]usageview.Row {
	out := make(map[string]usageview.Row, len(rows))
	for _, r := range rows {
		out[r.ID] = r
	}
	return out
}

// gauge describes how much of a resource, such as CPU, memory or disk, is in use.
type gauge struct {
	Name, Text string
	Percent    int
	Known      bool
}

// Level returns "high" or "full" if the resource is nearly exhausted, and "" otherwise.
func (g gauge) Level() string {
	switch {
	case g.Percent >= 95:
		return "full"
	case g.Percent >= 85:
		return "high"
	}
	return ""
}

func newGauge(name string, used, size float64, text string) gauge {
	if size <= 0 {
		return gauge{Name: name}
	}
	return gauge{name, text, int(math.Round(100 * min(1, max(0, used/size)))), true}
}

func sizeGauge(name string, used, total uint64) gauge {
	return newGauge(name, float64(used), float64(total), size(float64(used))+" of "+size(float64(total)))
}

// gauges returns the CPU, memory and disk gauges of a node.
func (l *load) gauges(node string, cpus float64) []gauge {
	row := l.nodes[node]
	out := []gauge{{Name: "CPU"}, {Name: "Memory"}, {Name: "Disk"}}
	if disk, ok := l.disks[node]; ok {
		out[2] = disk
	}
	if row.Rated {
		out[0] = newGauge("CPU", row.CPU, cpus, fmt.Sprintf("%.1f of %s", row.CPU, plural(int(cpus), "core", "cores")))
	}
	if row.Known {
		out[1] = sizeGauge("Memory", row.Memory, row.Limit)
	}
	return out
}
