package usageview

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// observation returns usage metrics for two tasks of a service. One of the tasks is on a node that does not respond.
func observation(at time.Time, cpu float64) api.ClusterUsage {
	return api.ClusterUsage{
		Nodes: []api.NodeFigures{
			{ID: "n1", Name: "h1", Usage: &api.NodeUsage{At: at, CPUs: 2, CPUSeconds: cpu, MemorySize: 1000, Ports: []api.PortSample{{Traffic: &api.PortTraffic{Opened: uint64(6 * cpu)}}, {}}}},
			{ID: "n2", Name: "h2", Error: "no answer within 2s"},
		},
		Tasks: []api.TaskFigures{
			{ID: "a", Name: "web.1", Service: "web", Node: "n1", State: "running", Restarts: 1, Usage: &api.TaskSample{CPUSeconds: cpu, Memory: 100, MemoryLimit: 1000, Received: uint64(1000 * cpu), Connections: 4, Opened: uint64(10 * cpu)}},
			{ID: "b", Name: "web.10", Service: "web", Node: "n2", State: "running", Restarts: 2},
			{ID: "c", Name: "db.1", Service: "db", Node: "n1", State: "starting", Unhealthy: true, Usage: &api.TaskSample{Memory: 500, MemoryLimit: 1000}},
		},
	}
}

func TestObserve(t *testing.T) {
	start := time.Now()
	for view, want := range map[View]string{
		Services: "web 2 50.00% 100B / 1000B 4 5.0/s 3|db 1 0.00% 500B / 1000B 0 0.0/s 0|h2: no answer within 2s",
		Tasks:    "web.1 1 50.00% 100B / 1000B 4 5.0/s 1|web.10 1 -- -- / -- -- -- 2|db.1 1 0.00% 500B / 1000B 0 0.0/s 0|h2: no answer within 2s",
		Nodes:    "h1 2 50.00% 0B / 1000B 0 3.0/s 0|h2 1 -- -- / -- -- -- 0",
	} {
		w := NewWatch(view)
		if rows, _ := w.Observe(observation(start, 1)); rows[0].Rated {
			t.Errorf("%d: there is a rate after one observation", view)
		}
		w.Observe(observation(start.Add(2*time.Second), 2))
		rows, notes := w.Observe(observation(start.Add(2*time.Second), 2)) // The node returns the same sample a second time.
		var got []string
		for _, r := range rows {
			got = append(got, strings.Join([]string{r.Name, strconv.Itoa(r.Tasks), r.CPUText(), r.MemoryText(), r.CountText(r.Connections), r.OpenedText(), strconv.FormatUint(r.Restarts, 10)}, " "))
		}
		if s := strings.Join(append(got, notes...), "|"); s != want {
			t.Errorf("view %d:\n got %s\nwant %s", view, s, want)
		}
		if h := rows[0].History; !slices.Equal(h, []float64{0.5, 0.5}) {
			t.Errorf("the history is %v", h)
		}
	}
}

// TestForget checks that the metrics watch discards old data when the tasks of a service are replaced constantly.
func TestForget(t *testing.T) {
	start := time.Now()
	for _, view := range []View{Services, Tasks, Nodes} {
		w := NewWatch(view)
		for i := range 50 {
			u := observation(start.Add(time.Duration(i)*time.Second), float64(i))
			for j := range u.Tasks {
				u.Tasks[j].ID += strconv.Itoa(i / 2)
			}
			u.Nodes[0].ID += strconv.Itoa(i / 2)
			u.Tasks[0].Node, u.Tasks[2].Node = u.Nodes[0].ID, u.Nodes[0].ID
			w.Observe(u)
		}
		if len(w.totals) > 2 || len(w.rates) > 2 || len(w.rates) == 0 || len(w.history) > 3 {
			t.Errorf("view %d remembers %d totals, %d rates, %d histories", view, len(w.totals), len(w.rates), len(w.history))
		}
	}
}

func TestSort(t *testing.T) {
	rows := []Row{{Name: "web.10", CPU: 1, Memory: 1}, {Name: "web.2", CPU: 1, Memory: 3, Restarts: 1}, {Name: "db", CPU: 2, Memory: 2, Connections: 1, Traffic: 5}}
	for order, want := range map[string]string{
		"cpu": "db web.2 web.10", "memory": "web.2 db web.10", "network": "db web.2 web.10", "connections": "db web.2 web.10",
		"restarts": "web.2 db web.10", "name": "db web.2 web.10",
	} {
		Sort(rows, order)
		var got []string
		for _, r := range rows {
			got = append(got, r.Name)
		}
		if s := strings.Join(got, " "); s != want {
			t.Errorf("by %s: %s, want %s", order, s, want)
		}
	}
}

// TestPartial checks that a total is marked as incomplete when the metrics of some tasks are missing.
func TestPartial(t *testing.T) {
	rows, _ := NewWatch(Services).Observe(observation(time.Now(), 1))
	if got, want := rows[0].Note, "excludes 1 of 2 tasks (h2: no answer within 2s)"; got != want || rows[1].Note != "" {
		t.Errorf("notes %q and %q, want %q and none", got, rows[1].Note, want)
	}
	if got, want := partial(9, []string{"b: x", "a: x", "b: x"}), "excludes 3 of 9 tasks (a: x; and 1 more)"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
