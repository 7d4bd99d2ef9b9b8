package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

//go:embed accepted.txt
var acceptedText string

// parseAccepted returns the reasons in accepted.txt by the names of their tests.
func parseAccepted(text string) (map[string]string, error) {
	kinds := []string{"wrong-result:", "wording:", "old-nodes:", "upgrade-note:"}
	accepted := map[string]string{}
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0 || strings.HasPrefix(line, "#"):
		case len(fields) < 3 || !slices.Contains(kinds, fields[1]):
			return nil, fmt.Errorf("accepted.txt: %s needs one of %q, followed by what the test has asserted", fields[0], kinds)
		case accepted[fields[0]] != "":
			return nil, fmt.Errorf("accepted.txt: %s is listed twice", fields[0])
		default:
			accepted[fields[0]] = strings.Join(fields[1:], " ")
		}
	}
	return accepted, nil
}
