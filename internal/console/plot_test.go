package console

import (
	"encoding/json"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPlot(t *testing.T) {
	unknown := math.NaN()
	for _, c := range []struct {
		name                  string
		values                api.Series
		line, area, now, most string
	}{
		{"all", api.Series{0, 1, 2}, "M0 100L0 100L300 50L600 0", "M0 100L0 100L300 50L600 0L600 100Z", "2 cores", "2 cores"},
		{"a gap", api.Series{2, unknown, 1}, "M0 0L0 0M600 50L600 50", "M0 100L0 0L0 100ZM600 100L600 50L600 100Z", "1 core", "2 cores"},
		{"little", api.Series{0.002, 0}, "M0 50L0 50L600 100", "M0 100L0 50L600 100L600 100Z", "0 cores", "0.002 cores"},
	} {
		p, ok := cpuMetric.draw(c.values, nil, 0)
		if !ok || p.Line != c.line || p.Area != c.area || p.Now != c.now || p.Peak != c.most {
			t.Errorf("%s: %+v", c.name, p)
		}
	}
	if _, ok := cpuMetric.draw(api.Series{unknown, unknown}, nil, 0); ok {
		t.Error("nothing known makes a plot")
	}
}

func TestPlotRangeLimitAndEvents(t *testing.T) {
	start := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	h := &api.UsageHistory{Start: start, Step: 15 * time.Minute, Services: []api.ServiceUsageHistory{
		{CPU: api.Series{9, 9, 0.5, 1.5}, Tasks: api.Series{1, 1, 1, 2}},
	}}
	killed := api.TaskWithReason{Reason: &api.Reason{Code: api.ReasonOOMKilled}}
	killed.ID, killed.Status = "t1", swarm.TaskStatus{Err: "killed", Timestamp: start.Add(61 * time.Minute)}
	events := plotEvents(
		[]api.RevisionSummary{{Number: 2, CreatedAt: start.Add(45 * time.Minute), Changes: []string{"image"}}, {Number: 1, CreatedAt: start}},
		&api.Autoscaling{Last: &api.ScaleStep{At: start.Add(time.Hour), From: 1, To: 2, Why: "CPU at 80 %"}},
		[]api.TaskWithReason{killed},
	)
	_, length := plotRanges("30m")
	p := plots(h, length, &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 2e9}}, events)[0]
	if p.Peak != "1.5 cores" || p.Limit != "2 cores" || p.LimitLine != "M0 50L0 50L600 0" || p.Levels[0] != "4 cores" {
		t.Errorf("the plot is %+v", p)
	}
	want := []mark{
		{"300", "deployment", "revision 2: image"},
		{"600", "scaling", "scaled from 1 to 2: CPU at 80 %"},
		{"600", "oom", "task t1 ran out of memory"},
	}
	if !slices.Equal(p.Marks, want) || !p.Times()[1].Equal(start.Add(45*time.Minute)) {
		t.Errorf("the marks are %v, and the times %v", p.Marks, p.Times())
	}
}

func TestPlotsOfNewClusters(t *testing.T) {
	series := func(unknown, known int) api.Series {
		s := append(api.NewSeries(unknown), make(api.Series, known)...)
		return s
	}
	start := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	for _, c := range []struct{ unknown, known, want int }{{0, 30, 30}, {10, 20, 20}, {28, 2, 8}, {30, 0, 8}} {
		h := &api.UsageHistory{Start: start, Step: time.Minute, Services: []api.ServiceUsageHistory{{CPU: series(30, 0)}, {CPU: series(c.unknown, c.known), Tasks: series(c.unknown, c.known)}}}
		trimLeadingEmptySteps(h)
		if got := len(h.Services[1].CPU); got != c.want || len(h.Services[0].CPU) != got || len(h.Services[1].Tasks) != got || h.Services[0].Tasks != nil {
			t.Errorf("%d known steps: %d are shown, want %d", c.known, got, c.want)
		}
		if want := start.Add(time.Duration(30-c.want) * time.Minute); !h.Start.Equal(want) {
			t.Errorf("%d known steps begin at %s, want %s", c.known, h.Start, want)
		}
	}
}

func TestPlotsOfOneDay(t *testing.T) {
	for knownSteps, want := range map[int]string{1: "now 2, peak 5", 6: "now 2, peak 5", 7: "last average 3, highest average 3"} {
		cluster := func(w http.ResponseWriter, r *http.Request) {
			step, tasks := api.HistoryStep, api.Series{5, 2}
			if r.URL.Query().Has("day") {
				step, tasks = api.LongHistoryStep, append(api.NewSeries(20), slices.Repeat(api.Series{3}, knownSteps)...)
			}
			_ = json.NewEncoder(w).Encode(api.UsageHistory{Step: step, Services: []api.ServiceUsageHistory{{CPU: tasks, Tasks: tasks}}})
		}
		s, err := newConsole(Config{API: http.HandlerFunc(cluster), Log: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		v, err := s.visit(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
		if err != nil {
			t.Fatal(err)
		}
		h, err := v.history("web", api.LongHistorySpan)
		v.conn.Close()
		if err != nil {
			t.Fatal(err)
		}
		var page strings.Builder
		err = s.executeTemplate(&page, "plot", plots(h, api.LongHistorySpan, nil, nil)[1])
		if err != nil || !strings.Contains(page.String(), want) {
			t.Errorf("%d known steps: error %v, want %q in %s", knownSteps, err, want, page.String())
		}
	}
}
