package compose

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func buildUnder(t *testing.T, semantics Semantics, dir, service string) *Build {
	t.Helper()
	text := "services: {web: " + service + ", base: {build: ., profiles: [other]}}"
	p, err := Load(t.Context(), Input{Name: "st", Semantics: semantics, Files: []string{"-"}, Stdin: strings.NewReader(text), Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	s, err := p.Stack("st")
	if err != nil {
		t.Fatal(err)
	}
	return s.Services[0].Build
}

func TestGitContexts(t *testing.T) {
	for given, want := range map[string]string{
		"https://a.example/r.git":                    "https://a.example/r.git|||",
		"https://a.example/r.git#v1:a/b/":            "https://a.example/r.git|v1|a/b|",
		"https://a.example/r#:app":                   "https://a.example/r||app|",
		"https://a.example/r.git?tag=v1&subdir=app":  "https://a.example/r.git|refs/tags/v1|app|",
		"https://me:sesame@a.example/r.git#main":     "https://a.example/r.git|main||me:sesame",
		"github.com/a/r#refs/pull/1/head":            "https://github.com/a/r|refs/pull/1/head||",
		"git@a.example:r.git#main:app":               "git@a.example:r.git|main|app|",
		"ssh://git@a.example:2222/r.git#main:./app/": "ssh://git@a.example:2222/r.git|main|app|",
	} {
		b := buildUnder(t, SwarmSemantics, t.TempDir(), "{build: '"+given+"'}")
		if b.Refused != nil || b.Git == nil {
			t.Errorf("%s: %v", given, b.Refused)
			continue
		}
		got := strings.Join([]string{b.Git.URL, b.Git.Ref, b.Git.Subdir, b.Git.Login.Reveal()}, "|")
		if got != want || b.File != "Dockerfile" || strings.Contains(b.Context, "sesame") {
			t.Errorf("%s: got %s with context %s and file %s", given, got, b.Context, b.File)
		}
	}
}

func TestAdditionalContexts(t *testing.T) {
	dir := t.TempDir()
	b := buildUnder(t, SwarmSemantics, dir, `{build: {context: web, additional_contexts: {
  a: ./shared, b: "docker-image://debian:12", c: "service:base", d: "https://a.example/r.git#v1"}}}`)
	want := map[string]BuildSource{
		"a": {Dir: filepath.Join(dir, "shared")}, "b": {Image: "debian:12"}, "c": {Service: "base"},
		"d": {Git: &GitContext{URL: "https://a.example/r.git", Ref: "v1"}},
	}
	if diff := cmp.Diff(want, b.Additional); diff != "" || b.Refused != nil {
		t.Error(diff, b.Refused)
	}
}

func TestHarmlessBuildFieldsAreWarnings(t *testing.T) {
	for _, field := range []string{
		"cache_from: [a]", "cache_to: [a]", "tags: [a]", "provenance: true", "sbom: true", "no_cache_filter: [a]", "network: host", "ulimits: {nofile: 9}",
	} {
		name, _, _ := strings.Cut(field, ":")
		b := buildUnder(t, ComposeSemantics, t.TempDir(), "{build: {"+field+"}}")
		if b.Refused != nil || len(b.Warnings) != 1 || !strings.Contains(b.Warnings[0], "services.web.build."+name) {
			t.Errorf("%s: refused with %v, warnings %q", field, b.Refused, b.Warnings)
		}
	}
	if b := buildUnder(t, ComposeSemantics, t.TempDir(), "{build: {privileged: true}}"); !strings.Contains(fmt.Sprint(b.Refused), "privileged") {
		t.Errorf("refused with %v", b.Refused)
	}
}

func TestAgeKeysAreRecognized(t *testing.T) {
	for text, want := range map[string]bool{"AGE-SECRET-KEY-1QQ": true, "AGE-SECRET-KEY-PQ-1QQ": true, "age1pq1qq": false} {
		if hasPrivateKey([]byte("# created\n"+text)) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}
