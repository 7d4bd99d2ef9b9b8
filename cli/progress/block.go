package progress

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Stage says how far the work of a Row has come.
type Stage int

// The stages of a row.
const (
	Waiting Stage = iota
	Working
	Done
	Failed
	// Undone means that the work was skipped or reverted.
	Undone
)

// Row is one line of a Block, such as a build or a service.
type Row struct {
	Name, State  string
	Stage        Stage
	Began, Ended time.Time
}

// Set changes the state of a row. Its time runs while it is Working.
func (r *Row) Set(stage Stage, state string, now time.Time) {
	switch {
	case stage == Working:
		r.Began, r.Ended = cmp.Or(r.Began, now), time.Time{}
	case r.Stage == Working:
		r.Ended = now
	}
	r.Stage, r.State = stage, state
}

// The marks differ in shape, so that they need no colors.
var (
	marks  = map[Stage]string{Waiting: "·", Working: "»", Done: "✓", Failed: "✗", Undone: "-"}
	colors = map[Stage]command.Color{Working: command.Cyan, Done: command.Green, Failed: command.Red, Undone: command.Yellow}
)

// Line formats a row for a terminal of the given width.
func (r Row) Line(nameWidth, width int, now time.Time) string {
	elapsed := ""
	if !r.Began.IsZero() {
		elapsed = cmp.Or(r.Ended, now).Sub(r.Began).Round(time.Second).String()
	}
	line := visible.Text(fmt.Sprintf(" %s %-*s %5s  %s", marks[r.Stage], nameWidth, r.Name, elapsed, r.State))
	if format.Width(line) >= width { // Some terminals start a new line as soon as the last column is written.
		return format.Prefix(line, width-2) + "…"
	}
	return line
}

// Block shows rows at the end of a terminal's output, and updates them in place.
type Block struct {
	Out io.Writer
	// NameWidth is the least width of the names, so that consecutive blocks line up.
	NameWidth int

	lines []string // lines has the text that is on the screen.
}

// Show replaces the rows on the screen. Without rows, it erases the block, so that other output can follow.
func (b *Block) Show(rows []Row, now time.Time) error {
	_, height := b.size()
	return b.draw(fitRows(rows, height-1), now)
}

// Keep leaves rows on the screen for good. The next call of Show starts below them.
func (b *Block) Keep(rows []Row, now time.Time) error {
	err := b.draw(rows, now)
	b.lines = nil
	return err
}

func (b *Block) size() (width, height int) {
	fd, _ := term.GetFdInfo(visible.Raw(b.Out))
	if size, err := term.GetWinsize(fd); err == nil && size.Width > 0 && size.Height > 0 {
		return int(size.Width), int(size.Height)
	}
	return 80, 24
}

func (b *Block) draw(rows []Row, now time.Time) error {
	width, _ := b.size()
	for _, r := range rows {
		b.NameWidth = max(b.NameWidth, len(r.Name))
	}
	var lines, painted []string
	for _, r := range rows {
		line := r.Line(b.NameWidth, width, now)
		lines = append(lines, line)
		if color, ok := colors[r.Stage]; ok {
			line = strings.Replace(line, marks[r.Stage], color.Paint(b.Out, marks[r.Stage]), 1)
		}
		painted = append(painted, line)
	}
	if slices.Equal(lines, b.lines) {
		return nil
	}
	// The carriage return is for the "^C" that the terminal may have echoed.
	_, err := io.WriteString(visible.Raw(b.Out), "\r"+repaint(b.lines, painted, width))
	b.lines = lines
	return err
}

// fitRows returns at most room rows, because lines that have scrolled off the screen cannot be updated. It prefers the rows
// that need attention.
func fitRows(rows []Row, room int) []Row {
	if len(rows) <= room {
		return rows
	}
	order := []Stage{Failed, Working, Waiting, Undone, Done}
	sorted := slices.Clone(rows)
	slices.SortStableFunc(sorted, func(a, b Row) int { return slices.Index(order, a.Stage) - slices.Index(order, b.Stage) })
	shown := max(room-1, 0)
	return append(sorted[:shown], Row{State: fmt.Sprintf("and %d more", len(rows)-shown)})
}
