package console

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// These constants are the size of a plot in SVG units. style.css stretches the plot to its display size.
const (
	plotWidth  = 600
	plotHeight = 100
)

// plot is a chart of one metric.
type plot struct {
	Title     string
	Now, Peak string
	Levels    []string // Levels has the labels of the y-axis, from the top.
	// Limit is the limit of one task, and LimitLine the SVG path of the limit of all tasks together.
	Limit, LimitLine string
	steps            int
	// Line and Area are SVG paths. They have gaps where data is missing.
	Line, Area string
	Marks      []mark
	// Start, Step and Values let the page show the individual value under the mouse pointer.
	Start  time.Time
	Step   time.Duration
	Values string
}

// IsAveraged reports whether Now and Peak are averages of several minutes.
func (p plot) IsAveraged() bool { return p.Step >= api.LongHistoryStep }

// Times returns the labels of the x-axis.
func (p plot) Times() []time.Time {
	length := time.Duration(p.steps) * p.Step
	return []time.Time{p.Start, p.Start.Add(length / 2), p.Start.Add(length)}
}

// mark is a plotEvent with its position.
type mark struct {
	X    string
	Kind string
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
	cpuMetric        = metricFormat{"CPU", func(x float64) string { return number(x) + " " + pluralOf(x, "core", "cores") }, 0.004}
	memoryMetric     = metricFormat{"Memory", size, 16 << 20}
	taskMetric       = metricFormat{"Tasks", number, 2}
	connectionMetric = metricFormat{"Open connections", number, 2}
	requestMetric    = metricFormat{"Requests", func(x float64) string { return number(x) + "/s" }, 1}
	errorMetric      = metricFormat{"Errors (5xx)", func(x float64) string { return number(x) + "/s" }, 0.1}
	latencyMetric    = metricFormat{"Latency (95 %)", func(x float64) string { return number(1000*x) + " ms" }, 0.01}
)

// size formats a number of bytes with three significant digits.
func size(x float64) string {
	names := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}
	if text := units.CustomSize("%.3g %s", x, 1024, names); !strings.Contains(text, "e+") {
		return text
	}
	return units.CustomSize("%.0f %s", x, 1024, names) // Values from 1000 to 1023 need four digits.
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
	case x < 0.1:
		digits = 3
	case x < 10:
		digits = 2
	case x < 100:
		digits = 1
	}
	return strconv.FormatFloat(math.Round(x*math.Pow10(digits))/math.Pow10(digits), 'f', -1, 64)
}

// lastAndPeak returns the latest and the highest known value. ok is false if no value is known.
func lastAndPeak(s api.Series) (last, peak float64, ok bool) {
	for _, x := range s {
		if !math.IsNaN(x) {
			last, peak, ok = x, max(peak, x), true
		}
	}
	return last, peak, ok
}

// axisTop returns a round value for the top of the y-axis, whose half is round too.
func (f metricFormat) axisTop(peak float64) float64 {
	peak = max(peak, f.least)
	if f.title == memoryMetric.title {
		return math.Exp2(math.Ceil(math.Log2(peak)))
	}
	unit := math.Pow10(int(math.Floor(math.Log10(peak))))
	if peak == unit {
		return unit
	}
	return 2 * unit * math.Ceil(peak/unit/2)
}

// maxLimitFactor is how far a limit may be above the peak to be drawn. A higher limit would flatten the curve.
const maxLimitFactor = 20

// draw returns the plot of a time series. taskLimit is the limit of each task, or 0. ok is false if there is no data.
func (f metricFormat) draw(s, tasks api.Series, taskLimit float64) (p plot, ok bool) {
	last, peak, ok := lastAndPeak(s)
	if !ok {
		return p, false
	}
	p = plot{Title: f.title, Now: f.write(last), Peak: f.write(peak), steps: len(s)}
	top := f.axisTop(peak)
	if taskLimit > 0 {
		p.Limit = f.write(taskLimit)
		limits := slices.Clone(tasks)
		for i := range limits {
			limits[i] *= taskLimit
		}
		if _, highest, _ := lastAndPeak(limits); highest <= maxLimitFactor*top {
			top = f.axisTop(max(peak, highest))
			p.LimitLine, _ = paths(limits, top)
		}
	}
	p.Levels = []string{f.write(top), f.write(top / 2), "0"}
	p.Line, p.Area = paths(s, top)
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
			y := coordinate(plotHeight - s[i]/most*plotHeight)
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

func coordinate(x float64) string { return strconv.Itoa(int(math.Round(x))) }

// usageFor is how long a page caches usage metrics. Nodes take a measurement every 15 s.
const usageFor = 15 * time.Second

// history returns the resource usage history of one service, or of all services if ref is "". It covers at least
// the given length of time.
func (v *visit) history(ref string, length time.Duration) (*api.UsageHistory, error) {
	return cachedForVisit(v, "history", usageFor, func() (*api.UsageHistory, error) {
		h, err := v.cluster.UsageHistory(v.Context(), endpoint.HistoryParams{Service: ref, Day: length > api.HistorySpan})
		if err == nil && h.Step >= api.LongHistoryStep && !hasDataBeforeLastHour(&h) {
			h, err = v.cluster.UsageHistory(v.Context(), endpoint.HistoryParams{Service: ref})
		}
		trimLeadingEmptySteps(&h)
		return &h, err
	})
}

// hasDataBeforeLastHour reports whether a history of averages goes further back than the detailed history.
func hasDataBeforeLastHour(h *api.UsageHistory) bool {
	for _, s := range h.Services {
		for _, values := range []api.Series{s.CPU, s.Memory, s.Tasks, s.Connections, s.Requests} {
			older := values[:max(0, len(values)-int(api.HistorySpan/h.Step))]
			if _, _, ok := lastAndPeak(older); ok {
				return true
			}
		}
	}
	return false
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
