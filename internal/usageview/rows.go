// Package usageview turns the counters of a cluster's nodes into rows of current metrics, for "shoal top" and the web console.
package usageview

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// View selects whether the rows show services, tasks or nodes.
type View int

const (
	Services View = iota
	Tasks
	Nodes
)

// Row holds the metrics of a service, task or node.
type Row struct {
	ID, Name, Container, Node, Service, State string
	// Note explains why the row has no metrics, or why its metrics are incomplete.
	Note string
	// Known is set if the row has metrics. Rated is set if the row also has the rates that need two samples:
	// CPU, Traffic and Opened.
	Known, Rated bool

	CPU                     float64 // cores
	Memory, Limit           uint64
	Received, Sent          uint64
	BlockRead, BlockWritten uint64
	Traffic                 float64 // network bytes per second, in both directions
	// New connections per second that tasks accepted, or that arrived through a node's published ports.
	Opened                 float64
	Processes, Connections uint64
	Restarts               uint64
	Tasks                  int
	History                []float64 // Past CPU usage values, oldest first.
}

// MaxHistory is the maximum number of past CPU usage values that a table row keeps. More values would not fit
// on one line of output.
const MaxHistory = 120

// total is the cumulative resource usage of a task or node at a point in time.
type total struct {
	at                   time.Time
	cpu, traffic, opened float64
}

// rate is the change per second between two cumulative usage samples.
type rate struct{ cpu, traffic, opened float64 }

// Watch stores earlier samples in order to compute rates and histories.
type Watch struct {
	view    View
	totals  map[string]total
	rates   map[string]rate
	history map[string][]float64
}

// NewWatch returns a Watch that has no samples yet.
func NewWatch(v View) *Watch {
	return &Watch{view: v, totals: map[string]total{}, rates: map[string]rate{}, history: map[string][]float64{}}
}

// Observe processes one usage sample and returns its rows, unsorted. It also returns error notes for nodes
// that have no row of their own.
func (w *Watch) Observe(u api.ClusterUsage) (rows []Row, notes []string) {
	nodes, tasks := map[string]api.NodeFigures{}, map[string]int{}
	for _, n := range u.Nodes {
		nodes[n.ID] = n
		if n.Usage == nil && w.view != Nodes {
			notes = append(notes, n.Name+": "+n.Error)
		}
	}
	var all []Row
	for _, t := range u.Tasks {
		tasks[t.Node]++
		if w.view != Nodes {
			all = append(all, w.task(t, nodes[t.Node]))
		}
	}
	w.forget(u)
	switch w.view {
	case Tasks:
		rows = all
	case Services:
		rows = sum(all)
	case Nodes:
		for _, n := range u.Nodes {
			rows = append(rows, w.node(n, tasks[n.ID]))
		}
	}
	w.remember(rows)
	return rows, notes
}

func (w *Watch) task(t api.TaskFigures, node api.NodeFigures) Row {
	r := Row{
		ID: t.ID, Name: t.Name, Container: t.Container, Node: node.Name, Service: t.Service, State: t.State, Restarts: t.Restarts, Tasks: 1,
		Note: silence(t, node),
	}
	if t.Unhealthy {
		r.State = "unhealthy"
	}
	s := t.Usage
	if s == nil {
		return r
	}
	r.Known, r.Memory, r.Limit = true, s.Memory, s.MemoryLimit
	r.Received, r.Sent, r.BlockRead, r.BlockWritten = s.Received, s.Sent, s.BlockRead, s.BlockWritten
	r.Processes, r.Connections = s.Processes, s.Connections
	var at time.Time
	if node.Usage != nil {
		at = node.Usage.At
	}
	w.rate(&r, total{at, s.CPUSeconds, float64(s.Received + s.Sent), float64(s.Opened)})
	return r
}

func (w *Watch) node(n api.NodeFigures, tasks int) Row {
	r := Row{ID: n.ID, Name: n.Name, Node: n.Name, Note: n.Error, Tasks: tasks}
	u := n.Usage
	if u == nil {
		return r
	}
	r.Known, r.Memory, r.Limit, r.Received, r.Sent = true, u.Memory, u.MemorySize, u.Received, u.Sent
	var opened uint64
	for _, p := range u.Ports {
		r.Connections += p.Connections
		if p.Traffic != nil {
			opened += p.Traffic.Opened
		}
	}
	w.rate(&r, total{u.At, u.CPUSeconds, float64(u.Received + u.Sent), float64(opened)})
	return r
}

// rate fills in the metrics that are computed from the previous sample. Nodes return the same sample for
// requests that come close together, and in that case the previous rates still apply.
func (w *Watch) rate(r *Row, now total) {
	was, ok := w.totals[r.ID]
	if took := now.at.Sub(was.at).Seconds(); ok && took > 0 {
		w.rates[r.ID] = rate{max(0, now.cpu-was.cpu) / took, max(0, now.traffic-was.traffic) / took, max(0, now.opened-was.opened) / took}
	}
	w.totals[r.ID] = now
	if known, ok := w.rates[r.ID]; ok {
		r.Rated, r.CPU, r.Traffic, r.Opened = true, known.cpu, known.traffic, known.opened
	}
}

// sum adds up the metrics of each service's tasks.
func sum(tasks []Row) []Row {
	var out []Row
	at, silent := map[string]int{}, map[string][]string{}
	for _, t := range tasks {
		if t.Note != "" {
			silent[t.Service] = append(silent[t.Service], t.Note)
		}
		i, ok := at[t.Service]
		if !ok {
			i = len(out)
			at[t.Service] = i
			out = append(out, Row{ID: t.Service, Name: t.Service, Service: t.Service})
		}
		s := &out[i]
		s.Known, s.Rated = s.Known || t.Known, s.Rated || t.Rated
		s.CPU, s.Traffic, s.Opened = s.CPU+t.CPU, s.Traffic+t.Traffic, s.Opened+t.Opened
		s.Memory, s.Limit = s.Memory+t.Memory, s.Limit+t.Limit
		s.Received, s.Sent = s.Received+t.Received, s.Sent+t.Sent
		s.BlockRead, s.BlockWritten = s.BlockRead+t.BlockRead, s.BlockWritten+t.BlockWritten
		s.Processes, s.Connections = s.Processes+t.Processes, s.Connections+t.Connections
		s.Restarts, s.Tasks = s.Restarts+t.Restarts, s.Tasks+1
	}
	for i := range out {
		out[i].Note = partial(out[i].Tasks, silent[out[i].Service])
	}
	return out
}

// forget deletes the stored totals and rates of tasks and nodes that no longer exist. Tasks and nodes that
// only failed to report metrics keep their stored values.
func (w *Watch) forget(u api.ClusterUsage) {
	present := map[string]bool{}
	for _, t := range u.Tasks {
		present[t.ID] = true
	}
	for _, n := range u.Nodes {
		present[n.ID] = true
	}
	maps.DeleteFunc(w.totals, func(id string, _ total) bool { return !present[id] })
	maps.DeleteFunc(w.rates, func(id string, _ rate) bool { return !present[id] })
}

// remember appends each row's CPU usage to its history, and drops the histories of rows that no longer exist.
func (w *Watch) remember(rows []Row) {
	history := map[string][]float64{}
	for i := range rows {
		r := &rows[i]
		past := w.history[r.ID]
		if r.Rated {
			past = append(past, r.CPU)
		}
		history[r.ID] = past[max(0, len(past)-MaxHistory):]
		r.History = history[r.ID]
	}
	w.history = history
}

// Orders returns the names of the available sort orders.
func Orders() []string {
	return []string{"cpu", "memory", "network", "connections", "restarts", "name"}
}

// Sort sorts rows by name, or by a metric in descending order.
func Sort(rows []Row, order string) {
	slices.SortFunc(rows, func(a, b Row) int {
		c := 0
		switch order {
		case "cpu":
			c = cmp.Compare(b.CPU, a.CPU)
		case "memory":
			c = cmp.Compare(b.Memory, a.Memory)
		case "network":
			c = cmp.Or(cmp.Compare(b.Traffic, a.Traffic), cmp.Compare(b.Received+b.Sent, a.Received+a.Sent))
		case "connections":
			c = cmp.Compare(b.Connections, a.Connections)
		case "restarts":
			c = cmp.Compare(b.Restarts, a.Restarts)
		}
		return cmp.Or(c, cmp.Compare(len(a.Name), len(b.Name))*sameStem(a.Name, b.Name), strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
}

// sameStem returns 1 if two names differ only after their last dot, so that web.2 comes before web.10, and otherwise 0.
func sameStem(a, b string) int {
	i, j := strings.LastIndex(a, "."), strings.LastIndex(b, ".")
	if i > 0 && i == j && a[:i] == b[:j] {
		return 1
	}
	return 0
}
