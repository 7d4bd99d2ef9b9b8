package command

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Warnf prints a line that starts with "Warning: " to standard error. The mark is yellow on a terminal.
func (c *CLI) Warnf(format string, values ...any) {
	PrintWarning(c.Err, "Warning: "+fmt.Sprintf(format, values...))
}

// Warn prints warnings whose text must not change in piped output, such as those of the daemon. See PrintWarning.
func (c *CLI) Warn(warnings []string) {
	for _, warning := range warnings {
		if !slices.Contains(c.confirmed, warning) {
			PrintWarning(c.Err, warning)
		}
	}
}

// PrintWarning prints text and a line break. On a terminal, the text starts with a yellow "Warning:", or with
// its own such mark in yellow. Other outputs get the text unchanged, because scripts match Docker's texts.
func PrintWarning(w io.Writer, text string) {
	printMarked(w, text+"\n", Yellow, "Warning:", "Warning!")
}

// PrintError is like PrintWarning, with a red "Error:". The error that a command returns is printed in this way.
func PrintError(w io.Writer, text string) {
	printMarked(w, text+"\n", Red, "Error:", "Error response from daemon:")
}

// printMarked colors the mark that text starts with, in upper or lower case. If text has none, it gets the first mark.
func printMarked(w io.Writer, text string, color Color, marks ...string) {
	body := strings.TrimLeft(text, " \n")
	if body == "" || !IsInteractive(w) {
		fmt.Fprint(w, text)
		return
	}
	indent, mark, rest := strings.TrimSuffix(text, body), marks[0], " "+strings.TrimPrefix(body, "shoal: ")
	for _, m := range marks {
		if len(body) >= len(m) && strings.EqualFold(body[:len(m)], m) {
			mark, rest = body[:len(m)], body[len(m):]
		}
	}
	fmt.Fprint(visible.Raw(w), indent+color.Bold().Paint(w, mark)+visible.Lines(rest))
}

// PrintMarked prints text to standard output, and colors the marks of warnings and failures that start its lines.
func (c *CLI) PrintMarked(text string) error {
	var out strings.Builder
	for line := range strings.Lines(visible.Lines(text)) {
		switch mark, _, _ := strings.Cut(strings.TrimLeft(line, " "), " "); mark {
		case "Warning:", "warning:", "WARNING!", "WARN":
			line = strings.Replace(line, mark, Yellow.Bold().Paint(c.Out, mark), 1)
		case "Error:", "FAIL":
			line = strings.Replace(line, mark, Red.Bold().Paint(c.Out, mark), 1)
		}
		out.WriteString(line)
	}
	_, err := io.WriteString(visible.Raw(c.Out), out.String())
	return err
}
