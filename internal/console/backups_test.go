package console

import (
	"net/url"
	"strings"
	"testing"
)

func TestBackupsPage(t *testing.T) {
	cluster := newCannedAPI()
	cluster.answers["/shoal/backups"] = `[{"Target": "s3://b", "Every": 86400000000000, "Keep": {"Last": 3}, "Outcome": {"Error": "MARKUP"},
		"Verification": {"Stacks": [{"Stack": "shop", "Result": "no room", "Duration": 12000000000}]}}, {"Target": "/other"}]`
	requireTexts(t, "the page", cluster.show(t, "backups"),
		"every 1d", "keeps 3 last", "failed", "&lt;marquee&gt;", "no room", "12 s", "No restore was verified", "do/restore-stack", "</html>")
	requireTexts(t, "the confirmation", cluster.show(t, "do/restore-stack?stack=shop&target=/b"), "--force", `name="passphrase"`)

	cluster.answers["/shoal/rights"] = `{"Allowed": ["read service"]}`
	if strings.Contains(cluster.show(t, "backups"), "s3://b") {
		t.Error("a reader sees the targets")
	}
}

func TestBackupActions(t *testing.T) {
	for _, c := range []struct{ action, form, request, result string }{
		{"back-up-all", "every=1d&repeated=sesame", `"Passphrase":"sesame","Every":86400000000000`, "Started"},
		{"end-full-backups", "", `/backups/stop {"Target":"/b"}`, "removed"},
		{"list-full-backups", "", "POST /shoal/backups/list", "no finished backup"},
		{"restore-stack", "stack=shop&at=1-0badcafe", `"Backup":"1-0badcafe","Stack":"shop","Force":true`, "incomplete: no image"},
		{"restore-stack", "stack=shop&at=2026-05-01+14:32", `"At":"2026-05-01T14:32:00Z","Stack":"shop"`, "incomplete: no image"},
		{"restore-stack", "stack=shop&as=copy", `"Stack":"shop","As":"copy"}`, "incomplete: no image"},
	} {
		form, err := url.ParseQuery("confirmed=true&target=/b&passphrase=sesame&" + c.form)
		if err != nil {
			t.Fatal(err)
		}
		cluster := newCannedAPI()
		cluster.answers["/shoal/backups"] = `{"ID": "run"}`
		cluster.answers["/shoal/restores"] = `{"ID": "r", "Phase": "data"}`
		cluster.answers["/shoal/restores/r"] = `{"Phase": "ended", "Problems": ["no image"]}`
		requireTexts(t, c.action, press(t, cluster, c.action, form).Text, c.result)
		requireTexts(t, c.action, cluster.requests, c.request)
	}
}

func TestBackupTimeline(t *testing.T) {
	cluster := newCannedAPI()
	cluster.answers["/shoal/backups"] = `[{"Target": "/b", "Continuous": {"Timeline": {
		"Since": "2026-05-01T12:00:00.2Z", "Until": "2026-05-01T15:00:00Z", "Span": 86400000000000,
		"Gaps": [{"From": "2026-05-01T13:00:00Z", "To": "2026-05-01T13:10:00Z", "Why": "MARKUP"}],
		"Deployments": [{"Stack": "shop", "Release": 12, "At": "2026-05-01T14:32:10.9Z"}]}}}]`
	requireTexts(t, "the page", cluster.show(t, "backups"),
		"2026-05-01 14:32:10", "just before release 12 of shop", "a gap begins: &lt;marquee&gt;", `class="gap"`, `class="release"`, "</html>")
}
