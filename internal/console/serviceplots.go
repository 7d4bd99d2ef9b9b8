package console

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// plotRange is a time range that users can choose for plots.
type plotRange struct {
	Name, Label string
	Current     bool
	length      time.Duration
}

// plotRanges returns the choice of time ranges, and the length of the chosen one. The default is one hour.
func plotRanges(chosen string) ([]plotRange, time.Duration) {
	ranges := []plotRange{
		{Name: "5m", Label: "5 min", length: 5 * time.Minute},
		{Name: "30m", Label: "30 min", length: 30 * time.Minute},
		{Name: "1h", Label: "1 hour", length: api.HistorySpan},
		{Name: "6h", Label: "6 hours", length: 6 * time.Hour},
		{Name: "24h", Label: "24 hours", length: api.LongHistorySpan},
	}
	i := slices.IndexFunc(ranges, func(r plotRange) bool { return r.Name == chosen })
	if i < 0 {
		return plotRanges("1h")
	}
	ranges[i].Current = true
	return ranges, ranges[i].length
}

// plotEvent is an event that plots mark with a vertical line.
type plotEvent struct {
	At   time.Time
	Kind string // Kind is the CSS class: "deployment", "scaling" or "oom".
	What string
}

func plotEvents(revisions []api.RevisionSummary, scaling *api.Autoscaling, tasks []api.TaskWithReason) (out []plotEvent) {
	for _, r := range revisions {
		what := fmt.Sprintf("revision %d: %s", r.Number, strings.Join(r.Changes, ", "))
		out = append(out, plotEvent{r.CreatedAt, "deployment", strings.TrimSuffix(what, ": ")})
	}
	if scaling != nil && scaling.Last != nil {
		step := scaling.Last
		out = append(out, plotEvent{step.At, "scaling", fmt.Sprintf("scaled from %d to %d: %s", step.From, step.To, step.Why)})
	}
	for _, t := range tasks {
		if api.TaskStatusReason(t.Status, t.Reason).Code == api.ReasonOOMKilled {
			out = append(out, plotEvent{t.Status.Timestamp, "oom", "task " + short(t.ID) + " ran out of memory"})
		}
	}
	return out
}

// marksOf places events on the time axis. An event after the last measurement is placed at the end.
func marksOf(start time.Time, length time.Duration, events []plotEvent) (out []mark) {
	for _, e := range events {
		if part := float64(e.At.Sub(start)) / float64(length); part >= 0 {
			out = append(out, mark{coordinate(min(part, 1) * plotWidth), e.Kind, e.What})
		}
	}
	return out
}

// plots returns the plots of a service over the given length of time.
func plots(h *api.UsageHistory, length time.Duration, resources *swarm.ResourceRequirements, events []plotEvent) (out []plot) {
	if len(h.Services) == 0 || h.Step <= 0 {
		return nil
	}
	var limits swarm.Limit
	if resources != nil && resources.Limits != nil {
		limits = *resources.Limits
	}
	s := h.Services[0]
	skipped := max(0, len(s.CPU)-int(length/h.Step))
	recent := func(values api.Series) api.Series { return values[min(skipped, len(values)):] }
	start := h.Start.Add(time.Duration(skipped) * h.Step)
	marks := marksOf(start, time.Duration(len(s.CPU)-skipped)*h.Step, events)
	for _, one := range []struct {
		metric    metricFormat
		values    api.Series
		taskLimit float64
	}{
		{cpuMetric, s.CPU, float64(limits.NanoCPUs) / 1e9},
		{memoryMetric, s.Memory, float64(limits.MemoryBytes)},
		{requestMetric, s.Requests, 0},
		{latencyMetric, s.Latency, 0},
		{errorMetric, s.Errors, 0},
		{connectionMetric, s.Connections, 0},
		{taskMetric, s.Tasks, 0},
	} {
		if p, ok := one.metric.draw(recent(one.values), recent(s.Tasks), one.taskLimit); ok {
			p.Start, p.Step, p.Marks = start, h.Step, marks
			out = append(out, p)
		}
	}
	return out
}

// sparkline is a small plot without axes. It is empty if there is no data.
type sparkline struct{ Path, Area, Now string }

func (f metricFormat) sparkline(s api.Series) sparkline {
	last, peak, ok := lastAndPeak(s)
	if !ok {
		return sparkline{}
	}
	path, area := paths(s, max(f.least, 1.1*peak))
	return sparkline{path, area, f.write(last)}
}

// totalUsage returns the CPU and memory usage of all services that the user may read, if it is available.
func (v *visit) totalUsage() (cpu, memory sparkline) {
	h, err := v.history("", api.HistorySpan)
	if err != nil || len(h.Services) == 0 {
		return cpu, memory
	}
	steps := len(h.Services[0].CPU)
	cores, bytes := api.NewSeries(steps), api.NewSeries(steps)
	for _, s := range h.Services {
		addSeries(cores, s.CPU)
		addSeries(bytes, s.Memory)
	}
	return cpuMetric.sparkline(cores), memoryMetric.sparkline(bytes)
}

func addSeries(sum, values api.Series) {
	for step, x := range values[:min(len(values), len(sum))] {
		if !math.IsNaN(x) {
			sum.Add(step, x)
		}
	}
}

// withSparklines adds the CPU and memory usage to the rows of a table, if it is available.
func (v *visit) withSparklines(rows []serviceRow) []serviceRow {
	h, err := v.history("", api.HistorySpan)
	if err != nil {
		return rows
	}
	index := make(map[string]int, len(rows))
	for i, row := range rows {
		index[row.ID] = i
	}
	for _, s := range h.Services {
		if i, ok := index[s.ID]; ok && rows[i].Running > 0 {
			rows[i].CPU, rows[i].Memory = cpuMetric.sparkline(s.CPU), memoryMetric.sparkline(s.Memory)
		}
	}
	return rows
}
