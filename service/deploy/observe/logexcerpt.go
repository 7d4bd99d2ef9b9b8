package observe

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

const (
	// outputPrefix marks the lines of a task's log in a report.
	outputPrefix = "  | "
	// searchedLines is how many log lines of a failed task are read to find the error above a stack trace.
	searchedLines = 300
	// shownFrames is how many lines remain of a long stack trace.
	shownFrames = 3
)

// stackFrame matches a line of a stack trace in the languages that print the error first.
var stackFrame = lazyregexp.New(`^\s+at \S|^\s+\.\.\. \d+ (more|common frames)` + // Java, Node.js and .NET
	`|^(\s+from )?\S+:\d+:in .[^']*'$` + // Ruby
	`|^#\d+ (/|\[internal|\{main)` + // PHP
	`|^goroutine \d+ .*:$|^created by \S+\.|^(\S+\.\S+|panic)\((|\.\.\.|\{*0x.*)\)$|^\t\S+\.(go|s):\d+`) // Go

// logExcerpt returns the last lines of a task's output. Stack traces are shortened, and do not count toward the limit, so
// that they do not displace the error. If the excerpt is incomplete, it ends with the command that shows the whole log.
func logExcerpt(output []string, most int, taskID string) []string {
	if len(output) <= most {
		return output
	}
	// An entry is a line and the stack trace below it.
	var entries [][]string
	isInTrace := false
	for _, line := range output {
		text := strings.TrimPrefix(line, outputPrefix)
		isInTrace = stackFrame().MatchString(text) || isInTrace && text == ""
		if last := len(entries) - 1; isInTrace && last >= 0 {
			entries[last] = append(entries[last], line)
		} else {
			entries = append(entries, []string{line})
		}
	}
	var lines []string
	for _, entry := range entries[max(0, len(entries)-most):] {
		if len(entry) > 1+shownFrames {
			entry = append(entry[:1+shownFrames], outputPrefix+"...")
		}
		lines = append(lines, entry...)
	}
	if slices.Equal(lines, output) {
		return output
	}
	return append(lines, "  full log: shoal service logs "+taskID)
}
