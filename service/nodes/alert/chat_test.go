package alert

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const markup = "``` @everyone <@&1> <at>all</at> [x](https://a.test) {{{DATE(2026-03-01T09:00:00Z)}} **b**"

// chatMessages returns three alert messages: one with markup, the longest possible grouped message, and one
// whose only alert is too long.
func chatMessages() []api.AlertMessage {
	withMarkup := api.AlertMessage{Firing: []api.Alert{alert(kindJob, "a", "job0 "+markup, markup, "service ps a")}}
	var grouped api.AlertMessage
	for i := range maxListed {
		a := alert(kindJob, "a", fmt.Sprint("job", i, strings.Repeat("<", 250)), strings.Repeat("🔥\x01<", 100), strings.Repeat("&", 250))
		grouped.Firing = append(grouped.Firing, a)
		grouped.Resolved = append(grouped.Resolved, a)
	}
	huge := api.AlertMessage{Firing: []api.Alert{alert(kindJob, "a", "job0"+strings.Repeat("🔥", 20000), "", "node ls")}}
	return []api.AlertMessage{withMarkup, grouped, huge}
}

// received sends a message to a local server, and returns the request's URL and body.
func received(t *testing.T, kind api.ReceiverType, m api.AlertMessage) (to *url.URL, body []byte) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		to = r.URL
		body, _ = io.ReadAll(r.Body)
		w.WriteHeader(http.StatusAccepted)
	}))
	defer server.Close()
	if err := send(t.Context(), api.ReceiverSpec{Type: kind, URL: secret.New(server.URL + "/hook?thread_id=7"), Title: "`prod`"}, m); err != nil {
		t.Fatal(err)
	}
	return to, body
}

func TestDiscord(t *testing.T) {
	for i, m := range chatMessages() {
		to, body := received(t, api.ReceiverDiscord, m)
		var got struct {
			Content  string
			Mentions json.RawMessage `json:"allowed_mentions"`
		}
		if err := json.Unmarshal(body, &got); err != nil {
			t.Fatal(err)
		}
		if length := len(utf16.Encode([]rune(got.Content))); length > 2000 {
			t.Errorf("message %d has %d characters", i, length)
		}
		inCodeBlock := strings.HasPrefix(got.Content, "```\n") && strings.HasSuffix(got.Content, "\n```") && strings.Count(got.Content, "`") == 6
		if !inCodeBlock || string(got.Mentions) != `{"parse":[]}` || !strings.Contains(got.Content, "PROBLEM: job0") {
			t.Errorf("message %d: %s", i, body)
		}
		if to.RawQuery != "thread_id=7&wait=true" {
			t.Errorf("query %q", to.RawQuery)
		}
	}
}

func TestTeams(t *testing.T) {
	for i, m := range chatMessages() {
		_, body := received(t, api.ReceiverTeams, m)
		var got struct {
			Type        string
			Attachments []struct {
				ContentType string
				Content     struct {
					Body []struct {
						Type    string
						Inlines []struct{ Type, Text string }
					}
				}
			}
		}
		if err := json.Unmarshal(body, &got); err != nil {
			t.Fatal(err)
		}
		if len(body) > 28000 || got.Type != "message" || got.Attachments[0].ContentType != "application/vnd.microsoft.card.adaptive" {
			t.Fatalf("message %d has %d bytes: %.300s", i, len(body), body)
		}
		for _, line := range got.Attachments[0].Content.Body {
			if line.Type != "RichTextBlock" || line.Inlines[0].Type != "TextRun" || strings.Contains(line.Inlines[0].Text, "{{") {
				t.Errorf("message %d: Teams would interpret %+v", i, line)
			}
		}
		if !strings.Contains(string(body), "PROBLEM: job0") || strings.Contains(string(body), "entities") {
			t.Errorf("message %d: %.300s", i, body)
		}
	}
}

// TestShortenedMessageCountsAllAlerts checks that alerts are counted if there is no room to list them.
func TestShortenedMessageCountsAllAlerts(t *testing.T) {
	for _, kind := range []api.ReceiverType{api.ReceiverDiscord, api.ReceiverNtfy} {
		_, body := received(t, kind, chatMessages()[1])
		text := string(body)
		others := fmt.Sprintf("and %d more problems: ", maxListed-strings.Count(text, "PROBLEM"))
		if !strings.Contains(text, others) || !strings.Contains(text, "and 6 more problems are resolved") {
			t.Errorf("%s: %s", kind, text)
		}
		if kind == api.ReceiverNtfy && len(body) >= maxNtfy {
			t.Errorf("ntfy makes an attachment of %d bytes", len(body))
		}
	}
}
