package progress

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/health"
)

// Screen formats a snapshot of a service's progress (a frame) as lines for a terminal. The lines never exceed
// the given width or height.
func Screen(f health.Frame, width, height int) []string {
	lines := append([]string(nil), f.Overall...)
	if f.Note != "" {
		// Wrap the note instead of truncating it, because the reason is at the end of the note.
		note := wrap(visible.Text(f.Note), width)
		lines = append(lines, note[:min(len(note), max(height/2, 1))]...)
	}
	tail := health.VerifyLines(f)

	// The last row stays free for the cursor.
	room := max(height-len(lines)-len(tail)-1, 1)
	lines = append(lines, slotLines(f.Slots, width, room)...)
	lines = append(lines, tail...)
	for i, line := range lines {
		lines[i] = clip(visible.Text(line), width)
	}
	return lines
}

// slotLines returns one line per slot if all lines fit on the screen. Otherwise, it lists the slots that are
// not running yet and summarizes the remaining slots as counts.
func slotLines(slots []health.Slot, width, room int) []string {
	label := 0
	for _, s := range slots {
		label = max(label, len(s.Label))
	}
	if len(slots) <= room {
		lines := make([]string, len(slots))
		for i, s := range slots {
			lines[i] = slotLine(s, label, width)
		}
		return lines
	}
	var lines []string
	rest := map[bool]int{} // the number of slots that are not shown, keyed by whether the slot is running
	for _, s := range slots {
		running := s.State == "running"
		// Replicas that have failed are listed first, because they matter most.
		if running || s.Err == "" || len(lines) == room-1 {
			rest[running]++
			continue
		}
		lines = append(lines, slotLine(s, label, width))
	}
	if len(lines) < room-1 {
		for _, s := range slots {
			if s.State != "running" && s.Err == "" && len(lines) < room-1 {
				lines = append(lines, slotLine(s, label, width))
				rest[false]--
			}
		}
	}
	hidden := fmt.Sprintf("%d tasks: %d running, %d not running yet", rest[true]+rest[false], rest[true], rest[false])
	if len(lines) > 0 {
		hidden = "and " + hidden
	}
	return append(lines, hidden)
}

// bar is the width of a progress bar. stateWidth is the length of the longest name among the task states that
// come before running.
const (
	bar        = 50
	stateWidth = len("allocated")
)

func slotLine(s health.Slot, label, width int) string {
	text := fmt.Sprintf("%*s: %-*s", label, s.Label, stateWidth, s.State)
	switch {
	case s.Err != "":
		return text + " " + health.Quote(s.Err)
	case s.State == "" || width < len(text)+bar+4:
		return text
	}
	filled := bar * s.Step / health.Steps
	drawn := strings.Repeat("=", filled)
	if filled > 0 {
		drawn = drawn[1:] + ">"
	}
	return fmt.Sprintf("%s [%-*s]", text, bar, drawn)
}

// wrap splits a text at word boundaries into lines that fit the width. A word that is longer than the width
// is not split.
func wrap(text string, width int) (lines []string) {
	for _, word := range strings.Fields(text) {
		if last := len(lines) - 1; last >= 0 && len([]rune(lines[last]))+1+len([]rune(word)) <= width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}

func clip(line string, width int) string {
	runes := []rune(line)
	if width < 2 || len(runes) <= width {
		return line
	}
	return string(runes[:width-1]) + "…"
}
