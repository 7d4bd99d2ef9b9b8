// Package top turns rows of metrics into lines for a terminal.
package top

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/internal/usageview"
)

// Keys maps the keys that the user can press in the live display to the sort orders that they select.
func Keys() map[byte]string {
	return map[byte]string{'c': "cpu", 'm': "memory", 'n': "network", 'o': "connections", 'r': "restarts", 'a': "name"}
}

const keyHelp = "sort: c cpu, m memory, n network, o connections, r restarts, a name; q quit"

// column is a column of the display. In a narrow terminal, the columns with the highest rank are hidden first.
type column struct {
	title string
	rank  int
	left  bool
	text  func(usageview.Row) string
}

func columns(v usageview.View, notes bool) []column {
	tasks := column{"TASKS", 6, false, func(r usageview.Row) string { return strconv.Itoa(r.Tasks) }}
	restarts := column{"RESTARTS", 5, false, func(r usageview.Row) string { return strconv.FormatUint(r.Restarts, 10) }}
	first := []column{{"NAME", 0, true, func(r usageview.Row) string { return r.Name }}}
	figures := []column{
		{"CPU %", 1, false, usageview.Row.CPUText},
		{"MEM USAGE / LIMIT", 2, false, usageview.Row.MemoryText},
		{"MEM %", 7, false, usageview.Row.MemoryShareText},
		{"NET", 3, false, usageview.Row.TrafficText},
		{"CONNS", 4, false, func(r usageview.Row) string { return r.CountText(r.Connections) }},
		{"NEW", 7, false, usageview.Row.OpenedText},
	}
	var last []column
	if notes {
		last = []column{{"", 9, true, func(r usageview.Row) string { return r.Note }}}
	}
	switch v {
	case usageview.Tasks:
		node := column{"NODE", 6, true, func(r usageview.Row) string { return r.Node }}
		state := column{"STATE", 8, true, func(r usageview.Row) string { return r.State }}
		return slices.Concat(first, []column{node}, figures, []column{restarts, state}, last)
	case usageview.Nodes:
		return slices.Concat(first, []column{tasks}, figures, []column{{"", 5, true, func(r usageview.Row) string { return r.Note }}})
	}
	return slices.Concat(first, []column{tasks}, figures, []column{restarts}, last)
}

// Screen returns the lines of the display: at most height lines, each at most width characters long. keys is
// true if the user can press keys, in which case the key help is shown.
func Screen(rows []usageview.Row, notes []string, v usageview.View, order string, keys bool, width, height int) []string {
	cols := columns(v, anyRowHasNote(rows))
	table := [][]string{make([]string, len(cols))}
	for i, c := range cols {
		table[0][i] = c.title
	}
	foot := slices.Clone(notes)
	if keys {
		foot = append(foot, keyHelp)
	}
	foot = foot[max(0, len(foot)-max(0, height-2)):]
	room := max(0, height-1-len(foot))
	if len(rows) > room {
		foot = append([]string{fmt.Sprintf("%d more, sorted by %s", len(rows)-max(0, room-1), order)}, foot...)
		rows = rows[:max(0, room-1)]
	}
	for _, r := range rows {
		line := make([]string, len(cols))
		for i, c := range cols {
			line[i] = visible.Text(c.text(r))
		}
		table = append(table, line)
	}
	widths := make([]int, len(cols))
	for _, line := range table {
		for i, text := range line {
			widths[i] = max(widths[i], format.Width(text))
		}
	}
	shown, left := fit(cols, widths, width)
	var out []string
	for n, line := range table {
		var b strings.Builder
		for _, i := range shown {
			if b.Len() > 0 {
				b.WriteString("  ")
			}
			b.WriteString(pad(line[i], widths[i], cols[i].left))
		}
		if left >= minGraph && n == 0 {
			b.WriteString("  HISTORY")
		} else if left >= minGraph {
			b.WriteString("  " + Graph(rows[n-1].History, min(left, usageview.MaxHistory)))
		}
		out = append(out, format.Prefix(strings.TrimRight(b.String(), " "), width))
	}
	for _, line := range foot {
		out = append(out, format.Prefix(visible.Text(line), width))
	}
	return out[:min(len(out), max(1, height))]
}

// minGraph is the smallest useful width of the history graph. The graph's title needs the same width.
const minGraph = 8

// fit chooses the columns that fit on a line, and returns the width that is left for the history graph.
// Columns with a high rank are hidden to make room for the graph.
func fit(cols []column, widths []int, width int) (shown []int, left int) {
	for i := range cols {
		shown = append(shown, i)
	}
	for {
		used := 0
		for _, i := range shown {
			used += widths[i] + 2
		}
		worst := slices.MaxFunc(shown, func(a, b int) int { return cols[a].rank - cols[b].rank })
		left = width - used
		if len(shown) == 1 || left >= minGraph || left >= -2 && cols[worst].rank < graphRank {
			return shown, left
		}
		shown = slices.DeleteFunc(shown, func(i int) bool { return i == worst })
	}
}

// graphRank is the rank of the history graph, which decides when the graph is hidden in favor of columns.
const graphRank = 5

func pad(text string, width int, left bool) string {
	space := strings.Repeat(" ", max(0, width-format.Width(text)))
	if left {
		return text + space
	}
	return space + text
}

// minScale is the smallest CPU usage, in cores, that fills the full height of the graph. This keeps the graph
// of an idle task flat.
const minScale = 0.1

// Graph renders the most recent values as a one-line bar chart, scaled to the largest value.
func Graph(values []float64, width int) string {
	bars := []rune("▁▂▃▄▅▆▇█")
	values = values[max(0, len(values)-width):]
	top := minScale
	for _, v := range values {
		top = max(top, v)
	}
	var b strings.Builder
	for _, v := range values {
		b.WriteRune(bars[min(len(bars)-1, int(v/top*float64(len(bars))))])
	}
	return b.String()
}
