package command

import (
	"io"
	"os"
	"slices"
	"strings"
)

// InCI reports whether the variable CI is true. Many CI systems give their jobs a terminal, but no user answers questions
// there, and their logs cannot be repainted. Some systems set the variable to their name.
func InCI() bool {
	return !slices.Contains([]string{"", "0", "false", "no", "off"}, strings.ToLower(os.Getenv("CI")))
}

// IsInteractive reports whether w writes to a terminal that a person is looking at. It decides the layout of output.
// IsTerminal decides what is safe to write.
func IsInteractive(w io.Writer) bool { return IsTerminal(w) && !InCI() }
