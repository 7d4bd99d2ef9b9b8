package command

import (
	"io"
	"os"
	"runtime"

	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Color is a text style, written as the parameters of an ANSI escape sequence.
type Color string

// These are the colors of the terminal's own palette, so they suit both dark and light themes.
const (
	Red    Color = "31"
	Green  Color = "32"
	Yellow Color = "33"
	Cyan   Color = "36"
)

// Bold returns the bold variant of the color.
func (c Color) Bold() Color { return "1;" + c }

// Paint escapes the control characters in text, and colors it if w shows colors. The result must be written to
// visible.Raw(w), because CLI.Out and CLI.Err would escape the color codes.
func (c Color) Paint(w io.Writer, text string) string {
	text = visible.Lines(text)
	if text == "" || !ShowsColor(w) {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// IsTerminal reports whether w, such as CLI.Out or CLI.Err, writes to a terminal.
func IsTerminal(w io.Writer) bool {
	_, terminal := term.GetFdInfo(visible.Raw(w))
	return terminal
}

// ShowsColor reports whether w writes to a terminal, and none of NO_COLOR, TERM=dumb and CI turns colors off.
func ShowsColor(w io.Writer) bool {
	// The classic Windows console, which sets neither variable, prints escape sequences as text.
	classicConsole := runtime.GOOS == "windows" && os.Getenv("TERM") == "" && os.Getenv("WT_SESSION") == ""
	return os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" && !classicConsole && IsInteractive(w)
}
