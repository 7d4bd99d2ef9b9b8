package console

import (
	"math"
	"testing"
	"time"

	"shoal/cluster/api"
)

func TestPlot(t *testing.T) {
	unknown := math.NaN()
	start := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	h := &api.UsageHistory{Start: start, Step: 15 * time.Minute}
	for _, c := range []struct {
		name                  string
		values                api.Series
		line, area, now, most string
	}{
		{"all", api.Series{0, 1, 2}, "M0 100L0 100L300 52L600 4", "M0 100L0 100L300 52L600 4L600 100Z", "2 cores", "2 cores"},
		{"a gap", api.Series{2, unknown, 1}, "M0 4L0 4M600 52L600 52", "M0 100L0 4L0 100ZM600 100L600 52L600 100Z", "1 core", "2 cores"},
		{"little", api.Series{0.025, 0}, "M0 52L0 52L600 100", "M0 100L0 52L600 100L600 100Z", "0 cores", "0.03 cores"},
	} {
		p, ok := cpuMetric.draw(h, c.values)
		if !ok || p.Line != c.line || p.Area != c.area || p.Now != c.now || p.Most != c.most {
			t.Errorf("%s: %+v", c.name, p)
		}
	}
	if _, ok := cpuMetric.draw(h, api.Series{unknown, unknown}); ok {
		t.Error("nothing known makes a plot")
	}
	marks := marksOf(h, 4, []api.RevisionSummary{
		{Number: 2, CreatedAt: start.Add(30 * time.Minute), Changes: []string{"image a -> b"}}, {Number: 1, CreatedAt: start.Add(-time.Minute)},
	}, &api.Autoscaling{Last: &api.ScaleStep{At: start.Add(time.Hour), From: 1, To: 2, Why: "CPU at 80 %"}})
	want := []mark{{"300", "deployment", "revision 2: image a -> b"}, {"600", "scaling", "scaled from 1 to 2: CPU at 80 %"}}
	if len(marks) != 2 || marks[0] != want[0] || marks[1] != want[1] {
		t.Errorf("marks are %v, want %v", marks, want)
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
