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

// wordingWithin is like wording, for a receiver that limits the length of messages. It counts the last
// alerts instead of listing them until the message fits, and cuts the text only if one alert is too long.
func wordingWithin(title string, m api.AlertMessage, fits func(subject, body string) bool) (subject, body string) {
	subject, body = wording(title, m)
	for !fits(subject, body) && len(m.Firing)+len(m.Resolved) > 1 {
		if len(m.Resolved) > 0 {
			m.Resolved = m.Resolved[:len(m.Resolved)-1]
			m.MoreResolved++
		} else {
			m.Firing = m.Firing[:len(m.Firing)-1]
			m.MoreFiring++
		}
		subject, body = wording(title, m)
	}
	for limit := len(subject) + len(body); !fits(subject, body) && limit > 0; limit = limit * 3 / 4 {
		subject = shorten(subject, limit)
		body = shorten(body, limit)
	}
	return subject, body
}

// shorten cuts a text after a number of bytes, and marks the cut.
func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}
