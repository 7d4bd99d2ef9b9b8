package console

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"shoal/cluster/api"
	"shoal/cluster/endpoint"
)

// These constants are the size of a plot in SVG units. style.css stretches the plot to its display size.
const (
	plotWidth  = 600
	plotHeight = 100
)

// plot is a chart of one metric over the last hour.
type plot struct {
	Title     string
	Now, Most string // Now and Most are the latest value and the peak value. They are empty if there is no data.
	// Line and Area are SVG paths. They have gaps where data is missing.
	Line, Area string
	Marks      []mark
	// Start, Step and Values let the page show the individual value under the mouse pointer.
	Start  time.Time
	Step   time.Duration
	Values string
}

// mark is a marker on a plot for a time at which a user or the autoscaler changed the service.
type mark struct {
	X    string
	Kind string // Kind is "deployment" or "scaling".
	What string
}

// metricFormat describes how a metric is titled and formatted. The field least is the smallest allowed maximum of
// the y-axis, so that tiny values do not look like large spikes.
type metricFormat struct {
	title string
	write func(float64) string
	least float64
}

var (
	cpuMetric        = metricFormat{"CPU", func(x float64) string { return number(x) + " " + pluralOf(x, "core", "cores") }, 0.05}
	memoryMetric     = metricFormat{"Memory", size, 16 << 20}
	taskMetric       = metricFormat{"Tasks", number, 1}
	connectionMetric = metricFormat{"Open connections", number, 1}
	requestMetric    = metricFormat{"Requests", func(x float64) string { return number(x) + "/s" }, 1}
	errorMetric      = metricFormat{"Errors (5xx)", func(x float64) string { return number(x) + "/s" }, 0.1}
	latencyMetric    = metricFormat{"Latency (95 %)", func(x float64) string { return number(1000*x) + " ms" }, 0.01}
)

// size formats a number of bytes with three significant digits.
func size(x float64) string {
	return units.CustomSize("%.3g %s", x, 1024, []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"})
}

func pluralOf(x float64, one, many string) string {
	if x == 1 {
		return one
	}
	return many
}

// number formats a value with more decimal places the smaller the value is: 1234, 12.3, 0.12, 0.003.
func number(x float64) string {
	digits := 0
	switch {
	case x < 0.01:
		digits = 3
	case x < 10:
		digits = 2
	case x < 100:
		digits = 1
	}
	return strconv.FormatFloat(math.Round(x*math.Pow10(digits))/math.Pow10(digits), 'f', -1, 64)
}

// draw returns the plot of a time series. ok is false if the series has no data.
func (f metricFormat) draw(h *api.UsageHistory, s api.Series) (p plot, ok bool) {
	p = plot{Title: f.title, Start: h.Start, Step: h.Step}
	most, last := f.least, math.NaN()
	peak := 0.0
	for _, x := range s {
		if !math.IsNaN(x) {
			most, peak, last, ok = max(most, x), max(peak, x), x, true
		}
	}
	if !ok {
		return p, false
	}
	p.Now, p.Most = f.write(last), f.write(peak)
	p.Line, p.Area = paths(s, most)
	values := make([]string, len(s))
	for i, x := range s {
		if !math.IsNaN(x) {
			values[i] = f.write(x)
		}
	}
	p.Values = strings.Join(values, "|")
	return p, true
}

// paths returns the SVG paths for a line through the known values and for the area below that line.
func paths(s api.Series, most float64) (line, area string) {
	var l, a strings.Builder
	from := -1 // from is the index at which the current line segment starts.
	x := func(i int) string { return coordinate(float64(i) * plotWidth / float64(max(1, len(s)-1))) }
	for i := 0; i <= len(s); i++ {
		if i < len(s) && !math.IsNaN(s[i]) {
			y := coordinate(plotHeight - s[i]/most*(plotHeight-4))
			if from < 0 {
				from = i
				fmt.Fprintf(&l, "M%s %s", x(i), y)
				fmt.Fprintf(&a, "M%s %d", x(i), plotHeight)
			}
			fmt.Fprintf(&l, "L%s %s", x(i), y) // This also draws an isolated value as a dot.
			fmt.Fprintf(&a, "L%s %s", x(i), y)
		} else if from >= 0 {
			fmt.Fprintf(&a, "L%s %dZ", x(i-1), plotHeight)
			from = -1
		}
	}
	return l.String(), a.String()
}

func coordinate(x float64) string { return strconv.FormatFloat(math.Round(10*x)/10, 'f', -1, 64) }

// span returns the duration that a usage history covers.
func span(h *api.UsageHistory, steps int) time.Duration { return time.Duration(steps) * h.Step }

// usageFor is how long a page caches usage metrics. Nodes take a measurement every 15 s.
const usageFor = 15 * time.Second

// history returns the resource usage history of one service, or of all services if ref is "".
func (v *visit) history(ref string) (*api.UsageHistory, error) {
	return cachedForVisit(v, "history", usageFor, func() (*api.UsageHistory, error) {
		h, err := v.cluster.UsageHistory(v.Context(), endpoint.ServiceFilter{Service: ref})
		trimLeadingEmptySteps(&h)
		return &h, err
	})
}

// trimLeadingEmptySteps removes the leading time steps that have no data, as happens in a new cluster. A plot of a few
// minutes is more informative than a mostly empty hour.
func trimLeadingEmptySteps(h *api.UsageHistory) {
	first, steps := math.MaxInt, 0
	for _, s := range h.Services {
		steps = len(s.CPU)
		if i := slices.IndexFunc(s.CPU, func(x float64) bool { return !math.IsNaN(x) }); i >= 0 {
			first = min(first, i)
		}
	}
	if first = min(first, steps-minPlotSteps); first <= 0 {
		return
	}
	h.Start = h.Start.Add(time.Duration(first) * h.Step)
	for i := range h.Services {
		s := &h.Services[i]
		for _, values := range []*api.Series{&s.CPU, &s.Memory, &s.Tasks, &s.Connections, &s.Requests, &s.Errors, &s.Latency} {
			if len(*values) == steps {
				*values = (*values)[first:]
			}
		}
	}
}

// minPlotSteps is the minimum number of time steps that a plot shows.
const minPlotSteps = 8

// plots returns the plots of a service's resource usage over the last hour, with markers for changes to the service.
func plots(h *api.UsageHistory, revisions []api.RevisionSummary, scaling *api.Autoscaling) (out []plot) {
	if len(h.Services) == 0 {
		return nil
	}
	s := h.Services[0]
	marks := marksOf(h, len(s.CPU), revisions, scaling)
	for _, one := range []struct {
		figure metricFormat
		values api.Series
	}{
		{cpuMetric, s.CPU},
		{memoryMetric, s.Memory},
		{taskMetric, s.Tasks},
		{connectionMetric, s.Connections},
		{requestMetric, s.Requests},
		{errorMetric, s.Errors},
		{latencyMetric, s.Latency},
	} {
		if p, ok := one.figure.draw(h, one.values); ok {
			p.Marks = marks
			out = append(out, p)
		}
	}
	return out
}

func marksOf(h *api.UsageHistory, steps int, revisions []api.RevisionSummary, scaling *api.Autoscaling) (out []mark) {
	add := func(at time.Time, kind, what string) {
		part := float64(at.Sub(h.Start)) / float64(span(h, steps))
		if part >= 0 && part <= 1 {
			out = append(out, mark{coordinate(part * plotWidth), kind, what})
		}
	}
	for _, r := range revisions {
		what := "revision " + strconv.FormatUint(r.Number, 10)
		if len(r.Changes) > 0 {
			what += ": " + strings.Join(r.Changes, ", ")
		}
		add(r.CreatedAt, "deployment", what)
	}
	if scaling != nil && scaling.Last != nil {
		add(scaling.Last.At, "scaling", fmt.Sprintf("scaled from %d to %d: %s", scaling.Last.From, scaling.Last.To, scaling.Last.Why))
	}
	return out
}

// sparklines are the small plots of a service in a list.
type sparklines struct{ CPU, Memory plot }

// sparklines returns the small CPU and memory plots of all services, keyed by service ID. A plot without data
// is empty.
func (v *visit) sparklines() map[string]sparklines {
	h, err := v.history("")
	if err != nil {
		return nil // Show the services page without plots rather than failing the whole page.
	}
	out := make(map[string]sparklines, len(h.Services))
	for _, s := range h.Services {
		var one sparklines
		one.CPU, _ = cpuMetric.draw(h, s.CPU)
		one.Memory, _ = memoryMetric.draw(h, s.Memory)
		out[s.ID] = one
	}
	return out
}
