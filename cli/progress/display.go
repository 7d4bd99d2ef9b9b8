// Package progress shows the progress of a service while it converges. Package health turns the observed
// state of the service into progress snapshots (frames), and this package formats the frames as lines for a
// terminal or a log. Only the types Block, Display, Drain and Rotation write output.
package progress

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/health"
)

// Display shows the progress of a service, one progress snapshot (frame) at a time. On a terminal, Display
// repaints the frame in place. On other outputs, Display prints a line for each change.
type Display struct {
	out   io.Writer
	fd    uintptr
	tty   bool
	last  health.Frame
	lines []string // the lines that are currently on the screen
	width int      // the width of the screen when the lines were drawn
}

// NewDisplay returns a Display that writes to out. The only control characters that reach out are the ones
// that the Display itself generates.
func NewDisplay(out io.Writer) *Display {
	out = visible.Raw(out) // Repainting the screen needs unfiltered escape codes.
	fd, tty := term.GetFdInfo(out)
	return &Display{out: out, fd: fd, tty: tty && !command.InCI()}
}

// Show updates the display.
func (d *Display) Show(f health.Frame) error {
	var text string
	if d.tty {
		width, height := 80, 24
		// The window may have been resized.
		if size, err := term.GetWinsize(d.fd); err == nil && size.Width > 0 && size.Height > 0 {
			width, height = int(size.Width), int(size.Height)
		}
		lines := Screen(f, width, height)
		if width == d.width && slices.Equal(lines, d.lines) {
			return nil
		}
		text = repaint(d.lines, lines, width)
		d.lines, d.width = lines, width
	} else if changed := health.Changes(d.last, f); len(changed) > 0 {
		text = strings.Join(changed, "\n") + "\n"
	}
	d.last = f
	if text == "" {
		return nil
	}
	_, err := io.WriteString(d.out, text)
	return err
}

// repaint returns the text and escape codes that overwrite the previously drawn lines and clear the rest of
// each line and of the screen. If the window has become narrower, the previous lines have wrapped and take up
// more rows.
func repaint(before, now []string, width int) string {
	var out strings.Builder
	up := 0
	for _, line := range before {
		up += 1 + max(len([]rune(line))-1, 0)/width
	}
	if up > 0 {
		fmt.Fprintf(&out, "\x1b[%dA", up)
	}
	for _, line := range now {
		out.WriteString("\r" + line + "\x1b[K\n")
	}
	if len(before) > 0 {
		out.WriteString("\x1b[J")
	}
	return out.String()
}
