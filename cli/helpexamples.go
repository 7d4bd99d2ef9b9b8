package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

func writeExamples(w io.Writer, examples []command.Example, width int) {
	if len(examples) > 0 {
		fmt.Fprint(w, "\nExamples:")
	}
	for _, e := range examples {
		fmt.Fprintf(w, "\n  # %s\n", strings.Join(wrap(e.Purpose, width-len("  # ")), "\n  # "))
		fmt.Fprintf(w, "  %s\n", strings.Join(breakCommand(e.Command, width-len("  ")), "\n  "))
	}
}

const shellWord = `(?:'[^']*'|"(?:\\.|[^"])*"|\\.|\S)`

// unbreakable matches a word of a shell command with its quotes. A flag includes the next word, which may be its value.
var unbreakable = lazyregexp.New(`-[-\w]+ (?:'[^']*'|[\w/.])` + shellWord + `*|` + shellWord + `+`)

// breakCommand breaks a shell command into lines that end with a backslash, so that it can still be pasted.
func breakCommand(line string, width int) []string {
	if len(line) <= width {
		return []string{line}
	}
	words := unbreakable().FindAllString(line, -1)
	lines := []string{words[0]}
	for _, word := range words[1:] {
		last := len(lines) - 1
		if len(lines[last]+" "+word+` \`) <= width {
			lines[last] += " " + word
			continue
		}
		lines[last] += ` \`
		lines = append(lines, "    "+word)
	}
	return lines
}
