package buildcontext

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func folder(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func read(t *testing.T, dir, dockerfile string) *Context {
	c, err := Read(t.Context(), dir, IgnoreFile(dir, filepath.Join(dir, dockerfile)))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestIgnored(t *testing.T) {
	dir := folder(t, map[string]string{
		".dockerignore": "# comment\n.*\n*.dockerignore\nlogs\n!logs/keep/this\n**/*.tmp", "web.dockerignore": "*\n!src",
		"logs/a": "", "logs/keep/this": "", "src/a.go": "", "src/a.tmp": "",
	})
	for dockerfile, want := range map[string]string{"Dockerfile": "logs logs/keep logs/keep/this src src/a.go", "web": "src src/a.go src/a.tmp"} {
		var got []string
		for _, f := range read(t, dir, dockerfile).Files {
			got = append(got, f.Path)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", dockerfile, got, want)
		}
	}
}

func TestInputs(t *testing.T) {
	inputs := func(files map[string]string, o api.BuildOptions) string {
		files[".dockerignore"] = "log"
		return read(t, folder(t, files), "Dockerfile").Inputs(o, nil)
	}
	first := inputs(map[string]string{"a": "1"}, api.BuildOptions{})
	if inputs(map[string]string{"a": "1", "log": "x"}, api.BuildOptions{}) != first {
		t.Error("another checkout has other inputs")
	}
	for what, other := range map[string]string{
		"content":  inputs(map[string]string{"a": "2"}, api.BuildOptions{}),
		"name":     inputs(map[string]string{"b": "1"}, api.BuildOptions{}),
		"argument": inputs(map[string]string{"a": "1"}, api.BuildOptions{Args: map[string]string{"A": ""}}),
	} {
		if other == first {
			t.Errorf("another %s has the same inputs", what)
		}
	}
}

func TestTooLarge(t *testing.T) {
	dir := folder(t, map[string]string{"a": "x", "data/dump": ""})
	if err := os.Truncate(filepath.Join(dir, "data/dump"), 50<<30); err != nil {
		t.Fatal(err)
	}
	_, err := Read(t.Context(), dir, IgnoreFile(dir, ""))
	if err == nil || !strings.Contains(err.Error(), "more than 4GiB") || !strings.Contains(err.Error(), "data (50GiB in 1 file), a (1B)") {
		t.Errorf("got %v", err)
	}
}

func TestTooLargeTogetherIsRefusedUnread(t *testing.T) {
	var parts []*Context
	for range 3 {
		dir := folder(t, map[string]string{"dump": ""})
		dump := filepath.Join(dir, "dump")
		if err := os.Truncate(dump, 3<<30); err != nil {
			t.Fatal(err)
		}
		part, err := List(t.Context(), dir, "")
		if err != nil || part.Files[0].Hash != "" {
			t.Fatalf("listed %+v, %v", part, err)
		}
		if err := os.Remove(dump); err != nil { // Reading the file would now cause another error.
			t.Fatal(err)
		}
		parts = append(parts, part)
	}
	if _, err := Combine(t.Context(), parts); err == nil || !strings.Contains(err.Error(), "(9GiB in ") {
		t.Errorf("got %v", err)
	}
}

func TestBaseImages(t *testing.T) {
	got := BaseImages(`# syntax = a.example/frontend:1
ARG HOST=b.example OTHER="unused.example"
from --platform=$BUILDPLATFORM \
  ${HOST}/go:1 AS Tools
FROM $OTHER/base
FROM tools
FROM scratch
COPY --from=0 /a /a
COPY --chown=1 --from=d.example:5000/files /a /a
RUN --mount=type=bind,from=e.example/x,target=/x echo --from=no.example/x
`, map[string]string{"OTHER": "c.example"})
	if want := "a.example/frontend:1 b.example/go:1 c.example/base d.example:5000/files e.example/x"; strings.Join(got, " ") != want {
		t.Errorf("got %v", got)
	}
	marked, err := Text("Dockerfile", []byte("\ufeffFROM a.example/x\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	if got := BaseImages(string(marked), nil); strings.Join(got, " ") != "a.example/x" {
		t.Errorf("after a byte order mark, got %v", got)
	}
}
