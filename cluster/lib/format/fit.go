package format

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// Docker's tables have these distances, and so do all tables that fit.
const (
	dockerGap      = 3
	dockerMinWidth = 10 // This includes the gap.
)

// These are the widths in a table that is too wide for the terminal.
const (
	narrowGap = 2
	// Cells are shortened to roomyCell before optional columns are hidden, and to tightCell before others are.
	roomyCell = 26
	tightCell = 16
	// If the other columns leave less than minWrapped, the wrapped column goes below its row.
	minWrapped  = 30
	belowIndent = "    "
	// minTable is the width that is used for even narrower terminals.
	minTable = 20
)

// column is one column of a table. Its first cell is the title.
type column struct {
	field string
	cells []string
	width int
	// isKey is set if the column tells the rows apart. Such a column is never hidden.
	isKey bool
}

type columns []*column

var templateField = lazyregexp.New(`\.(\w+)`)

// fit lays out the default table, given as lines of tab-separated cells, within t.Width.
func (t Table) fit(text string) string {
	all := splitColumns(t.Default, text)
	if all.dockerWidth() <= t.Width {
		return all.dockerLayout()
	}
	width := max(t.Width, minTable)
	var shown columns
	var wrapped *column
	for _, c := range all {
		switch {
		case !c.isKey && len(c.cells) > 1 && strings.Join(c.cells[1:], "") == "": // An empty column is left out.
		case !c.isKey && c.field == t.Wrapped:
			wrapped = c
		default:
			shown = append(shown, c)
		}
	}
	shown, hidden := shown.choose(t.Optional, width)
	shown.shrink(width)
	var lines []string
	for row := range shown[0].cells {
		lines = append(lines, shown.lines(row, wrapped, width)...)
	}
	if len(hidden) > 0 && len(t.Rows) > 0 {
		lines = append(lines, wrap("(--no-trunc also shows "+strings.Join(hidden, ", ")+")", width)...)
	}
	var out strings.Builder
	for _, line := range lines {
		out.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	return out.String()
}

// splitColumns splits the output of a template into columns. Each is named after the first field in its template.
func splitColumns(template, text string) columns {
	var all columns
	for part := range strings.SplitSeq(strings.ReplaceAll(template, `\t`, "\t"), "\t") {
		all = append(all, &column{field: strings.TrimPrefix(templateField().FindString(part), ".")})
	}
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		for _, c := range all {
			cell, rest, _ := strings.Cut(line, "\t")
			c.cells, c.width, line = append(c.cells, cell), max(c.width, Width(cell)), rest
		}
	}
	hasName := false
	for _, c := range all {
		c.isKey = c.field == "Name" || c.field == "Hostname" || c.field == "Service"
		hasName = hasName || c.isKey
	}
	if !hasName || all[0].field != "ID" {
		all[0].isKey = true
	}
	return all
}

func (cs columns) dockerWidth() int {
	last := len(cs) - 1
	total := cs[last].width
	for _, c := range cs[:last] {
		total += max(c.width+dockerGap, dockerMinWidth)
	}
	return total
}

// shortest returns the width of the column if cells may be shortened to limit, and keys to keyLimit. IDs and
// titles are not shortened.
func (c *column) shortest(limit, keyLimit int) int {
	switch {
	case c.isKey:
		return min(c.width, keyLimit)
	case c.field == "ID":
		return c.width
	}
	return min(c.width, max(limit, Width(c.cells[0])))
}

func (cs columns) shortest(limit, keyLimit int) int {
	total := -narrowGap
	for _, c := range cs {
		total += c.shortest(limit, keyLimit) + narrowGap
	}
	return total
}

func (cs columns) width() int {
	total := -narrowGap
	for _, c := range cs {
		total += c.width + narrowGap
	}
	return total
}

// choose hides columns until the rest can be shortened to width: first the optional ones, then others from the
// right. It returns the remaining columns and the titles of the hidden ones.
func (cs columns) choose(optional []string, width int) (shown columns, hidden []string) {
	shown = slices.Clone(cs)
	hide := func(field string) {
		shown = slices.DeleteFunc(shown, func(c *column) bool { return c.field == field && !c.isKey })
	}
	for _, field := range optional {
		if shown.shortest(roomyCell, width) > width {
			hide(field)
		}
	}
	keys := slices.DeleteFunc(slices.Clone(cs), func(c *column) bool { return !c.isKey })
	keyLimit := width / 2 / len(keys) // Long names must leave half of the width to the other columns.
	for _, c := range slices.Backward(cs) {
		if shown.shortest(tightCell, keyLimit) > width {
			hide(c.field)
		}
	}
	for _, c := range cs {
		if !slices.Contains(shown, c) {
			hidden = append(hidden, strings.Trim(c.cells[0], " "))
		}
	}
	return shown, hidden
}

// shrink narrows the widest columns until all fit in width. Keys are narrowed last, because users copy them.
func (cs columns) shrink(width int) {
	for _, c := range cs {
		c.width = min(c.width, width)
	}
	for _, keyLimit := range []int{width, 1} {
		for cs.width() > width {
			var widest *column
			for _, c := range cs {
				if c.width > c.shortest(tightCell, keyLimit) && (widest == nil || c.width >= widest.width) {
					widest = c
				}
			}
			if widest == nil {
				break
			}
			widest.width--
		}
	}
}

// lines returns the lines of one row. The wrapped column, which may be nil, comes last or below the row.
func (cs columns) lines(row int, wrapped *column, width int) []string {
	start := ""
	for _, c := range cs {
		cell := elide(c.cells[row], c.width, c.isKey || !strings.Contains(c.cells[row], " "))
		start += cell + strings.Repeat(" ", max(0, c.width-Width(cell))+narrowGap)
	}
	if wrapped == nil || wrapped.cells[row] == "" {
		return []string{start}
	}
	var lines []string
	if room := width - cs.width() - narrowGap; room >= min(wrapped.width, minWrapped) {
		for _, line := range wrap(wrapped.cells[row], room) {
			lines = append(lines, start+line)
			start = strings.Repeat(" ", width-room)
		}
		return lines
	}
	lines = append(lines, start)
	if row > 0 {
		for _, line := range wrap(wrapped.cells[0]+": "+wrapped.cells[row], width-len(belowIndent)) {
			lines = append(lines, belowIndent+line)
		}
	}
	return lines
}

// dockerLayout returns what tabwriter would print, except that wide characters are aligned correctly.
func (cs columns) dockerLayout() string {
	var out strings.Builder
	last := len(cs) - 1
	for row, end := range cs[last].cells {
		for _, c := range cs[:last] {
			out.WriteString(c.cells[row] + strings.Repeat(" ", max(c.width+dockerGap, dockerMinWidth)-Width(c.cells[row])))
		}
		out.WriteString(end + "\n")
	}
	return out.String()
}
