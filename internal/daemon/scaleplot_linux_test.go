package daemon

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// plot draws CPU time against the number of nodes as an SVG chart with logarithmic axes and one line per scenario.
func plot(order []string, costs map[string][][2]float64) string {
	const width, height, left, right, top, bottom = 720.0, 420.0, 70.0, 90.0, 30.0, 50.0
	colors := []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#56b4e9", "#e69f00", "#000000", "#999999", "#8c564b", "#9467bd"}
	low, high := [2]float64{math.Inf(1), math.Inf(1)}, [2]float64{math.Inf(-1), math.Inf(-1)}
	for _, points := range costs {
		for _, p := range points {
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
	var ticks []float64
	for _, points := range costs {
		for _, p := range points {
			if !slices.Contains(ticks, p[0]) {
				ticks = append(ticks, p[0])
				fmt.Fprintf(&b, `<text x="%.1f" y="%.1f" text-anchor="middle">%g</text>`+"\n", x(p[0]), height-bottom+18, p[0])
			}
		}
	}
	fmt.Fprintf(&b, `<text x="%.1f" y="%.1f" text-anchor="middle">nodes</text><text x="%.1f" y="18">leader's processor time, ms</text>`+"\n", (left+width-right)/2, height-12, left-8)
	labels := slices.Clone(order)
	slices.SortFunc(labels, func(a, c string) int { return int(1e3 * (y(last(costs[a])) - y(last(costs[c])))) })
	free := top
	for _, name := range labels {
		color := colors[slices.Index(order, name)%len(colors)]
		var line []string
		for _, p := range costs[name] {
			line = append(line, fmt.Sprintf("%.1f,%.1f", x(p[0]), y(p[1])))
		}
		free = max(free+13, y(last(costs[name]))+4) // Keep the labels from overlapping.
		fmt.Fprintf(&b, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/><text x="%.1f" y="%.1f" fill="%s">%s</text>`+"\n",
			strings.Join(line, " "), color, width-right+8, free, color, html.EscapeString(name))
	}
	return b.String() + "</svg>\n"
}

func last(points [][2]float64) float64 { return points[len(points)-1][1] }
