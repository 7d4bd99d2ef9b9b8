package top

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/internal/usageview"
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

// TestScreenFits draws every view in windows of all sizes.
func TestScreenFits(t *testing.T) {
	for _, view := range []usageview.View{usageview.Services, usageview.Tasks, usageview.Nodes} {
		w := usageview.NewWatch(view)
		start := time.Now()
		w.Observe(observation(start, 1))
		rows, notes := w.Observe(observation(start.Add(time.Second), 2))
		for len(rows) < 30 {
			rows = append(rows, rows[0])
		}
		for width := 1; width < 200; width += 3 {
			for height := 1; height < 40; height += 2 {
				lines := Screen(rows, notes, view, "cpu", true, width, height)
				if len(lines) > height || len(lines) == 0 {
					t.Fatalf("%d lines in a window of %d", len(lines), height)
				}
				for _, line := range lines {
					if utf8.RuneCountInString(line) > width {
						t.Fatalf("a line of %d in a window of %d: %q", utf8.RuneCountInString(line), width, line)
					}
				}
			}
		}
		wide := strings.Join(Screen(rows, notes, view, "cpu", true, 160, 50), "\n")
		for _, word := range []string{"NAME", "CPU %", "MEM USAGE / LIMIT", "NET", "CONNS", "NEW", "HISTORY", "█", "no answer within 2s", "q quit"} {
			if !strings.Contains(wide, word) {
				t.Errorf("view %d has no %q:\n%s", view, word, wide)
			}
		}
		if narrow := Screen(rows, notes, view, "cpu", true, 30, 10); !strings.Contains(narrow[0], "CPU %") || strings.Contains(narrow[0], "CONNS") {
			t.Errorf("a narrow window shows %q", narrow[0])
		}
	}
}

func TestControlCharacters(t *testing.T) {
	const odd = "x\nFALSE\x1b[2J\u009b\u202e"
	for _, view := range []usageview.View{usageview.Services, usageview.Tasks, usageview.Nodes} {
		for _, line := range Screen([]usageview.Row{{Name: odd, Node: odd, State: odd, Note: odd}}, []string{odd}, view, "cpu", true, 200, 24) {
			if strings.ContainsFunc(line, visible.IsControl) {
				t.Errorf("%q", line)
			}
		}
	}
}

func TestGraph(t *testing.T) {
	for _, c := range []struct {
		values []float64
		width  int
		want   string
	}{
		{nil, 5, ""},
		{[]float64{0, 0.01, 0.1}, 5, "▁▁█"}, // Small fluctuations of an idle load are drawn as a flat line.
		{[]float64{9, 0, 1, 2, 4}, 4, "▁▃▅█"},
	} {
		if got := Graph(c.values, c.width); got != c.want {
			t.Errorf("%v: %s, want %s", c.values, got, c.want)
		}
	}
}
