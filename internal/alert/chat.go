package alert

import (
	"encoding/json"
	"net/url"
	"strings"
	"unicode/utf16"

	"shoal/internal/api"
)

// These functions make the requests for Discord and Microsoft Teams. Reasons quote the output of
// containers, so no part of a message may become a mention, a link or formatting.

const (
	// maxDiscord is Discord's limit in characters. They are counted as UTF-16, the stricter way.
	maxDiscord = 2000
	// suppressEmbeds is the flag with which Discord shows no previews of URLs.
	suppressEmbeds = 1 << 2
	// maxTeams is in bytes of the request. The limit is 28 KB, including what a workflow adds.
	maxTeams = 24 << 10
)

func discordBody(title string, m api.AlertMessage) ([]byte, error) {
	subject, text := wordingWithin(title, m, func(subject, text string) bool {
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

// discordURL makes Discord answer after it has saved the message. Otherwise it does not report failures.
func discordURL(webhook *url.URL) *url.URL {
	to := *webhook
	query := to.Query()
	query.Set("wait", "true")
	to.RawQuery = query.Encode()
	return &to
}

func teamsBody(title string, m api.AlertMessage) ([]byte, error) {
	subject, text := wordingWithin(title, m, func(subject, text string) bool {
		body, _ := teamsCard(subject, text) // an error is returned below
		return len(body) <= maxTeams
	})
	return teamsCard(subject, text)
}

// teamsCard returns a message with an Adaptive Card, the format that the webhooks of Workflows take.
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

// teamsLine uses a TextRun because a TextBlock interprets Markdown. A space after each brace disables
// the card's functions, such as {{DATE(...)}}. A mention would need an entity, and the card has none.
func teamsLine(text, weight string) map[string]any {
	for strings.Contains(text, "{{") {
		text = strings.ReplaceAll(text, "{{", "{ {")
	}
	run := map[string]any{"type": "TextRun", "text": text, "weight": weight}
	return map[string]any{"type": "RichTextBlock", "spacing": "None", "inlines": []any{run}}
}
