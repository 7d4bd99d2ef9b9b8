package command

import (
	"fmt"
	"strings"

	"shoal/internal/bounded"
)

// Confirm asks the question and reports whether the answer was yes. An empty answer means no.
func (c *CLI) Confirm(question string) (bool, error) {
	fmt.Fprint(c.Out, question+" [y/N] ")
	line, err := bounded.ReadLine("stdin", c.In)
	if err != nil {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	if !strings.HasSuffix(line, "\n") {
		fmt.Fprintln(c.Out)
	}
	return strings.EqualFold(strings.TrimSpace(line), "y"), nil
}
