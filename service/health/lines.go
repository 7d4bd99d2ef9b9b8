package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Changes returns lines for what changed since the previous frame, for outputs that cannot be repainted.
func Changes(before, now Frame) []string {
	var lines []string
	for i, line := range now.Overall {
		if i >= len(before.Overall) || before.Overall[i] != line {
			lines = append(lines, line)
		}
	}
	if now.Note != "" && now.Note != before.Note {
		lines = append(lines, now.Note)
	}
	old := map[string]Slot{}
	for _, s := range before.Slots {
		old[s.Label] = s
	}
	for _, s := range now.Slots {
		was := old[s.Label]
		switch {
		case s.Err != "" && s.Err != was.Err:
			lines = append(lines, strings.TrimRight(fmt.Sprintf("%s: %s %s", s.Label, s.State, Quote(s.Err)), " "))
		case s.State != "" && s.State != was.State:
			lines = append(lines, fmt.Sprintf("%s: %s", s.Label, s.State))
		}
	}
	if now.Verify != before.Verify {
		lines = append(lines, VerifyLines(now)...)
	}
	for i, line := range lines {
		lines[i] = visible.Text(line)
	}
	return lines
}

// VerifyLines returns the lines of the progress display that show the check that a service's tasks are stable.
func VerifyLines(f Frame) []string {
	switch {
	case f.Verify == "":
		return nil
	case f.Job:
		return []string{f.Verify}
	case f.Remaining > 0:
		return []string{fmt.Sprintf("verify: Waiting %d seconds to verify that tasks are stable...", int(f.Remaining/time.Second))}
	}
	return []string{"verify: " + f.Verify}
}

// Quote returns an error as one quoted line.
func Quote(s string) string { return `"` + strings.Join(strings.Fields(s), " ") + `"` }
