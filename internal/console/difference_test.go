package console

import (
	"slices"
	"strings"
	"testing"
)

func TestReadableDifferences(t *testing.T) {
	got := readableDifferences([]string{
		"~ deploy.replicas: 3 > 4",
		"+ environment.A: b: c > d",
		"~ environment.DB_PASSWORD: old > new",
		"- environment.DB: postgres://app:hunter2@db/app",
		"~ image: web:1@sha256:" + strings.Repeat("a", 64) + " > web:1@local+sha256:" + strings.Repeat("b", 64),
	})
	want := []difference{
		{"deploy.replicas", "3", "4"},
		{"environment.A", "", "b: c > d"},
		{"environment.DB_PASSWORD", maskedValue, maskedValue},
		{"environment.DB", maskedValue, ""},
		{"image", "web:1@aaaaaaa", "web:1@bbbbbbb"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestBriefChange(t *testing.T) {
	for text, want := range map[string]string{
		"web: image host:5000/web:1 -> host:5000/web:2, env A": "web: image web:1 → 2, env A",
		"image a.test/web:1 -> b.test/web:1":                   "image a.test/web:1 -> b.test/web:1",
	} {
		if got := briefChange(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
