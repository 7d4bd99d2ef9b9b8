package alert

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// formatAlertMessage formats an alert message for people to read. The subject is one line with the most important alert,
// and the body has the details.
func formatAlertMessage(title string, m api.AlertMessage) (subject, body string) {
	var lines []string
	for _, a := range m.Firing {
		lines = append(lines, "PROBLEM: "+a.Summary)
		if a.Reason != "" {
			lines = append(lines, "  "+a.Reason)
		}
		lines = append(lines, "  look: "+a.Command)
	}
	if m.MoreFiring > 0 {
		lines = append(lines, fmt.Sprintf("and %d more problems: \"shoal ui\" shows them", m.MoreFiring))
	}
	for _, a := range m.Resolved {
		lines = append(lines, fmt.Sprintf("OVER after %s: %s", strings.ToLower(units.HumanDuration(m.At.Sub(a.Since))), a.Summary))
	}
	if m.MoreResolved > 0 {
		lines = append(lines, fmt.Sprintf("and %d more problems are resolved", m.MoreResolved))
	}
	for _, d := range m.Deployed {
		lines = append(lines, deployedLines(d)...)
	}
	if m.MoreDeployed > 0 {
		lines = append(lines, fmt.Sprintf("and %d more deployments have succeeded", m.MoreDeployed))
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
	case len(m.Deployed) > 0:
		subject, others = summarizeDeployed(m.Deployed[0]), len(m.Deployed)+m.MoreDeployed-1
	case !m.Test:
		subject, lines = "an alert message was refused by the receiver", append(lines, `"shoal doctor" and "shoal ui" show what is wrong`)
	default:
		subject, lines = "test", []string{"This is a test. Alerts about this cluster will arrive here."}
	}
	if others > 0 {
		subject += fmt.Sprintf(", and %d more", others)
	}
	for i, line := range lines {
		lines[i] = visible.Text(line)
	}
	// Append the message's creation time, so that a message that was delayed in the queue does not look new.
	return visible.Text(cmp.Or(title, "shoal") + ": " + subject), strings.Join(append(lines, m.At.UTC().Format(timeFormat)), "\n")
}

// formatAlertMessageWithin formats an alert message like formatAlertMessage, for a receiver that limits the
// length of messages. It replaces the last alerts with a count until the message fits. It truncates the text
// only if a single alert is too long.
func formatAlertMessageWithin(title string, m api.AlertMessage, fits func(subject, body string) bool) (subject, body string) {
	subject, body = formatAlertMessage(title, m)
	for !fits(subject, body) && len(m.Firing)+len(m.Resolved)+len(m.Deployed) > 1 {
		switch {
		case len(m.Deployed) > 0:
			m.Deployed = m.Deployed[:len(m.Deployed)-1]
			m.MoreDeployed++
		case len(m.Resolved) > 0:
			m.Resolved = m.Resolved[:len(m.Resolved)-1]
			m.MoreResolved++
		default:
			m.Firing = m.Firing[:len(m.Firing)-1]
			m.MoreFiring++
		}
		subject, body = formatAlertMessage(title, m)
	}
	for limit := len(subject) + len(body); !fits(subject, body) && limit > 0; limit = limit * 3 / 4 {
		subject = shorten(subject, limit)
		body = shorten(body, limit)
	}
	return subject, body
}

// shorten truncates a text to a number of bytes, and appends "..." if the text was truncated.
func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}
