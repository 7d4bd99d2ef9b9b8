package alert

import (
	"encoding/json"
	"net/url"
	"strings"
	"unicode/utf16"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file builds the alert requests for Discord and Microsoft Teams. Alerts can quote the output of
// containers, so no part of a message may be interpreted as a mention, a link or formatting.

const (
	// maxDiscord is Discord's limit on the length of a message, in characters. The length is counted in
	// UTF-16 code units, which is the stricter interpretation.
	maxDiscord = 2000
	// suppressEmbeds is the Discord message flag that disables link previews.
	suppressEmbeds = 1 << 2
	// maxTeams is the maximum size of a request to Microsoft Teams, in bytes. Teams allows 28 KB, but that
	// includes the data that a Teams workflow adds.
	maxTeams = 24 << 10
)

func discordBody(title string, m api.AlertMessage) ([]byte, error) {
	subject, text := formatAlertMessageWithin(title, m, func(subject, text string) bool {
		return len(utf16.Encode([]rune(discordContent(subject, text)))) <= maxDiscord
	})
	return json.Marshal(map[string]any{
		"content":          discordContent(subject, text),
		"allowed_mentions": map[string]any{"parse": []string{}},
		"flags":            suppressEmbeds,
	})
}

// discordContent puts a message into a code block, where Discord interprets nothing but backticks.
func discordContent(subject, text string) string {
	return "```\n" + strings.ReplaceAll(subject+"\n"+text, "`", "'") + "\n```"
}

// discordURL adds wait=true to a webhook URL, so that Discord responds only after it has saved the message.
// Otherwise Discord does not report failures.
func discordURL(webhook *url.URL) *url.URL {
	to := *webhook
	query := to.Query()
	query.Set("wait", "true")
	to.RawQuery = query.Encode()
	return &to
}

func teamsBody(title string, m api.AlertMessage) ([]byte, error) {
	subject, text := formatAlertMessageWithin(title, m, func(subject, text string) bool {
		body, _ := teamsCard(subject, text) // If encoding fails, the final call to teamsCard below returns the error.
		return len(body) <= maxTeams
	})
	return teamsCard(subject, text)
}

// teamsCard returns a message that contains an Adaptive Card, which is the format that Microsoft Teams
// Workflows webhooks expect.
func teamsCard(subject, text string) ([]byte, error) {
	lines := []any{teamsLine(subject, "Bolder")}
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, teamsLine(line, "Default"))
	}
	card := map[string]any{
		"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
		"type":    "AdaptiveCard",
		"version": "1.2",
		"msteams": map[string]any{"width": "Full"},
		"body":    lines,
	}
	attachment := map[string]any{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
	return json.Marshal(map[string]any{"type": "message", "attachments": []any{attachment}})
}

// teamsLine returns one line of an Adaptive Card. It uses a TextRun because a TextBlock would interpret
// Markdown. It inserts a space between opening braces to disable card functions such as {{DATE(...)}}. The
// text cannot mention a user, because a mention requires an entity and the card has no entities.
func teamsLine(text, weight string) map[string]any {
	for strings.Contains(text, "{{") {
		text = strings.ReplaceAll(text, "{{", "{ {")
	}
	run := map[string]any{"type": "TextRun", "text": text, "weight": weight}
	return map[string]any{"type": "RichTextBlock", "spacing": "None", "inlines": []any{run}}
}
