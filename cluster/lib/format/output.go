package format

import (
	"io"
	"strings"

	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Untrusted text, such as object names, must not be able to control an administrator's terminal or to forge
// table rows:
//
//   - Tables always escape control characters, even when written to a file, because people read tables.
//   - Templates print values unchanged, because programs read them. Control characters are escaped only on a
//     terminal.
//   - JSON is never changed, because it has its own escaping.

// ForPrograms returns the writer for machine-readable output. The writer escapes control characters only if
// the output is a terminal.
func ForPrograms(w io.Writer) io.Writer {
	if onTerminal(w) {
		return w
	}
	return visible.Raw(w)
}

func onTerminal(w io.Writer) bool {
	_, terminal := term.GetFdInfo(visible.Raw(w))
	return terminal
}

// cells returns a copy of rows with control characters escaped, so that a value cannot start a new column or row.
func cells(rows []Row) []Row {
	shown := make([]Row, len(rows))
	for i, row := range rows {
		shown[i] = make(Row, len(row))
		for name, v := range row {
			shown[i][name] = cell(v)
		}
	}
	return shown
}

func cell(v any) any {
	switch v := v.(type) {
	case string:
		return visible.Text(v)
	case []string:
		out := make([]string, len(v))
		for i, s := range v {
			out[i] = visible.Text(s)
		}
		return out
	case Labels:
		out := make(Labels, len(v))
		for name, value := range v {
			out[visible.Text(name)] = visible.Text(value)
		}
		return out
	}
	return v // numbers, times and booleans need no escaping
}

// printsJSON reports whether a template uses the json function. Control characters must not be escaped for
// such a template, or they would be escaped twice.
func printsJSON(template string) bool { return strings.Contains(template, "json") }
