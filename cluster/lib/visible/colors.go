package visible

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// colorCode matches the codes that set a color or a text style (SGR).
var colorCode = lazyregexp.New("\x1b\\[[0-9;:]*m")

// WithColors returns a log line in which all control characters are escaped, except tabs and color codes. The colors end
// with the line. It drops the final carriage return that the lines of a container with a terminal have.
func WithColors(line string) string {
	line = strings.TrimSuffix(line, "\r")
	var out strings.Builder
	done := 0
	for _, code := range colorCode().FindAllStringIndex(line, -1) {
		out.WriteString(Lines(line[done:code[0]]))
		out.WriteString(line[code[0]:code[1]])
		done = code[1]
	}
	out.WriteString(Lines(line[done:]))
	if done > 0 {
		out.WriteString("\x1b[0m")
	}
	return out.String()
}
