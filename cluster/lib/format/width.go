package format

import (
	"io"
	"strings"

	"github.com/moby/term"
	"github.com/rivo/uniseg"

	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// TerminalWidth returns the number of columns of the terminal that w writes to. It returns 0 for other outputs,
// and for a terminal of unknown size.
func TerminalWidth(w io.Writer) int {
	if fd, terminal := term.GetFdInfo(visible.Raw(w)); terminal {
		if size, err := term.GetWinsize(fd); err == nil {
			return int(size.Width)
		}
	}
	return 0
}

// Width returns the number of terminal columns that text takes. Chinese characters and emoji take two.
func Width(text string) int { return uniseg.StringWidth(text) }

// Prefix returns the longest start of text that fits in width columns. It does not split a character.
func Prefix(text string, width int) string {
	for rest := text; rest != ""; {
		_, after, n, _ := uniseg.FirstGraphemeClusterInString(rest, -1)
		width -= n
		if width < 0 {
			return text[:len(text)-len(rest)]
		}
		rest = after
	}
	return text
}

// suffix returns the longest end of text that fits in width columns.
func suffix(text string, width int) string {
	for excess := Width(text) - width; excess > 0 && text != ""; {
		_, rest, n, _ := uniseg.FirstGraphemeClusterInString(text, -1)
		text, excess = rest, excess-n
	}
	return text
}

// elide shortens text to width columns with an ellipsis. A name loses its middle, because names often differ
// only at the end, as in a task's slot or an image's tag. Other text loses its end.
func elide(text string, width int, isName bool) string {
	switch {
	case Width(text) <= width:
		return text
	case !isName:
		return Prefix(text, width-1) + "…"
	}
	start := Prefix(text, (width-1)/2)
	return start + "…" + suffix(text, width-1-Width(start))
}

// wrap breaks text into lines of at most width columns, at spaces where possible.
func wrap(text string, width int) []string {
	var lines []string
	for {
		line := Prefix(text, width)
		if line == text || line == "" {
			return append(lines, text)
		}
		if space := strings.LastIndexByte(text[:len(line)+1], ' '); space > 0 {
			line = text[:space]
		}
		lines = append(lines, line)
		text = strings.TrimLeft(text[len(line):], " ")
	}
}
