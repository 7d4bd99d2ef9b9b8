package alert

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/docker/go-units"

	"shoal/internal/api"
	"shoal/internal/visible"
)

// wording returns a message for people: one line that says the most important thing, and the rest.
func wording(title string, m api.AlertMessage) (subject, body string) {
	var lines []string
	for _, a := range m.Firing {
		lines = append(lines, "PROBLEM: "+a.Summary)
		if a.Reason != "" {
			lines = append(lines, "  "+a.Reason)
		}
		lines = append(lines, "  look: "+a.Command)
	}
	if m.MoreFiring > 0 {
		lines = append(lines, fmt.Sprintf("and %d more: \"shoal ui\" shows them", m.MoreFiring))
	}
	for _, a := range m.Resolved {
		lines = append(lines, fmt.Sprintf("OVER after %s: %s", strings.ToLower(units.HumanDuration(m.At.Sub(a.Since))), a.Summary))
	}
	if m.MoreResolved > 0 {
		lines = append(lines, fmt.Sprintf("and %d more are over", m.MoreResolved))
	}
	if m.Lost > 0 {
		lines = append(lines, fmt.Sprintf("%d earlier messages could not be delivered", m.Lost))
	}
	others := len(m.Firing) + m.MoreFiring - 1
	switch {
	case len(m.Firing) > 0:
		subject = m.Firing[0].Summary
	case len(m.Resolved) > 0:
		subject, others = "over: "+m.Resolved[0].Summary, len(m.Resolved)+m.MoreResolved-1
	case !m.Test:
		subject, lines = "a message was refused", append(lines, `"shoal doctor" and "shoal ui" show what is wrong`)
	default:
		subject, lines = "test", []string{"Messages about this cluster arrive here."}
	}
	if others > 0 {
		subject += fmt.Sprintf(", and %d more", others)
	}
	for i, line := range lines {
		lines[i] = visible.Text(line)
	}
	// A message that has waited must not look like news.
	return visible.Text(cmp.Or(title, "shoal") + ": " + subject), strings.Join(append(lines, m.At.UTC().Format(timeFormat)), "\n")
}
