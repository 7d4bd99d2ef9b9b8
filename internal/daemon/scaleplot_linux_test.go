package daemon

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// plotLine is one scenario in the chart.
type plotLine struct{ scenario, label, color string }

// plotLines has the rows of the table in docs/benchmarks.md.
var plotLines = []plotLine{
	{"join", "all nodes connect", "#0072b2"},
	{"idle", "idle, per second", "#666666"},
	{"place", "a service with ten tasks per node", "#009e73"},
	{"one", "one more service with one task", "#cc79a7"},
	{"update", "rolling update", "#d55e00"},
	{"leader", "another leader takes over", "#000000"},
}

// hasAllLines reports whether a run has measured everything that the chart shows.
func hasAllLines(costs map[string][][2]float64) bool {
	return !slices.ContainsFunc(plotLines, func(l plotLine) bool { return len(costs[l.scenario]) == 0 })
}

// plot draws CPU time against the number of nodes as an SVG chart with logarithmic axes.
func plot(costs map[string][][2]float64) string {
	const width, height, left, right, top, bottom = 780.0, 420.0, 70.0, 220.0, 30.0, 50.0
	low, high := [2]float64{math.Inf(1), math.Inf(1)}, [2]float64{math.Inf(-1), math.Inf(-1)}
	for _, l := range plotLines {
		for _, p := range costs[l.scenario] {
			for i := range p {
				low[i], high[i] = min(low[i], max(p[i], 0.1)), max(high[i], p[i])
			}
		}
	}
	low[1], high[1] = math.Pow(10, math.Floor(math.Log10(low[1]))), math.Pow(10, math.Ceil(math.Log10(high[1])))
	at := func(i int, v, from, to float64) float64 {
		return from + (to-from)*math.Log(max(v, 0.1)/low[i])/math.Log(high[i]/low[i])
	}
	x := func(v float64) float64 { return at(0, v, left, width-right) }
	y := func(v float64) float64 { return at(1, v, height-bottom, top) }

	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %.0f %.0f" font-family="sans-serif" font-size="12">`+"\n", width, height)
	fmt.Fprintf(&b, `<rect width="%.0f" height="%.0f" fill="white"/>`+"\n", width, height)
	for v := low[1]; v <= high[1]*1.01; v *= 10 {
		fmt.Fprintf(&b, `<path d="M%.1f %.1fH%.1f" stroke="#ddd"/><text x="%.1f" y="%.1f" text-anchor="end">%g</text>`+"\n", left, y(v), width-right, left-8, y(v)+4, v)
	}
	for _, p := range costs[plotLines[0].scenario] {
		fmt.Fprintf(&b, `<text x="%.1f" y="%.1f" text-anchor="middle">%g</text>`+"\n", x(p[0]), height-bottom+18, p[0])
	}
	fmt.Fprintf(&b, `<text x="%.1f" y="%.1f" text-anchor="middle">nodes</text><text x="%.1f" y="18">leader's CPU time, ms</text>`+"\n", (left+width-right)/2, height-12, left-8)
	labels := slices.Clone(plotLines)
	slices.SortFunc(labels, func(a, c plotLine) int { return cmp.Compare(last(costs[c.scenario]), last(costs[a.scenario])) })
	free := top
	for _, l := range labels {
		var line []string
		for _, p := range costs[l.scenario] {
			line = append(line, fmt.Sprintf("%.1f,%.1f", x(p[0]), y(p[1])))
		}
		free = max(free+13, y(last(costs[l.scenario]))+4) // Keep the labels from overlapping.
		fmt.Fprintf(&b, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/><text x="%.1f" y="%.1f" fill="%s">%s</text>`+"\n",
			strings.Join(line, " "), l.color, width-right+8, free, l.color, html.EscapeString(l.label))
	}
	return b.String() + "</svg>\n"
}

func last(points [][2]float64) float64 { return points[len(points)-1][1] }
