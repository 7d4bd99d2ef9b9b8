package main

import (
	"bytes"
	"fmt"
	"html"
)

// These are the dimensions of the picture, in pixels.
const (
	pictureWidth = 800
	legendHeight = 44
	rowHeight    = 48
	barLeft      = 350
	barHeight    = 16
	longestBar   = 360
)

// svg draws two bars for each metric. Each row has its own linear scale, which begins at zero.
func (c *comparison) svg() []byte {
	var out bytes.Buffer
	text := func(x, y int, anchor, color, content string) {
		fmt.Fprintf(&out, "<text x='%d' y='%d' text-anchor='%s' fill='%s'>%s</text>\n", x, y, anchor, color, html.EscapeString(content))
	}
	colors := [2]string{ours: "#1f6fb5", theirs: "#e69f00"}
	bar := func(side, x, y, width int, label string) {
		fmt.Fprintf(&out, "<rect x='%d' y='%d' width='%d' height='%d' fill='%s'/>\n", x, y, width, barHeight, colors[side])
		text(x+width+6, y+12, "start", "#222", label)
	}
	metrics := c.metrics()
	fmt.Fprintf(&out, "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 %d %d' font-family='sans-serif' font-size='12'>\n",
		pictureWidth, legendHeight+rowHeight*len(metrics))
	out.WriteString("<rect width='100%' height='100%' fill='white'/>\n")
	text(barLeft-12, 26, "end", "#666", "Each row has its own scale.")
	for side, name := range c.names {
		bar(side, barLeft+side*90, 14, barHeight, name)
	}
	for i, m := range metrics {
		top := legendHeight + i*rowHeight
		fmt.Fprintf(&out, "<path d='M10 %dH%d' stroke='#ddd'/>\n", top, pictureWidth-10)
		direction := "lower is better"
		if m.higherIsBetter {
			direction = "higher is better"
		}
		text(barLeft-12, top+20, "end", "#222", m.name)
		text(barLeft-12, top+36, "end", "#666", direction)
		largest := max(median(m.samples[ours]), median(m.samples[theirs]))
		for side, xs := range m.samples {
			width := max(1, int(median(xs)/largest*longestBar))
			bar(side, barLeft, top+7+side*(barHeight+2), width, m.format(median(xs)))
		}
	}
	out.WriteString("</svg>\n")
	return out.Bytes()
}
