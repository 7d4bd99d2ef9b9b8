package compose

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// scalars generates random strings in all YAML scalar styles. Every line after the first is indented by eight spaces.
type scalars struct{ *rand.Rand }

func (s scalars) of(words ...string) string { return words[s.IntN(len(words))] }

func (s scalars) any() string {
	return []func() string{s.block, s.block, s.block, s.double, s.single, s.plain}[s.IntN(6)]()
}

// block returns a literal or folded YAML block scalar. If the first line begins with a space, the block
// header needs an explicit indentation indicator.
func (s scalars) block() string {
	var lines []string
	for range 1 + s.IntN(7) {
		lines = append(lines, strings.Repeat(" ", max(0, s.IntN(7)-3))+s.of(
			"echo one \\", "two", "{", `"x": true`, "}", "# no comment", "- item", "a: b", `it's "so"`, "tab\tinside", "\ttab first", "blanks last  ",
			"- - a", "%a @b `c`", "größer …", "$$HOME", "", "", " ", "---", "& *a !b", `"`, "'", strings.Repeat("a long line ", 12)))
	}
	indented := s.of("", "2")
	if strings.TrimLeft(lines[0], " \t") != lines[0] || lines[0] == "" {
		indented = "2"
	}
	return s.of(">", "|") + indented + s.of("", "-", "+") + "\n        " + strings.Join(lines, "\n        ")
}

func (s scalars) double() string {
	return `"` + s.flow(`\n`, `\t`, `\"`, `\\`, `\x41`, `\u263a`, "\\\n        ", "'", "#", ": ", " # ", `\ `, `\r`, `\e`, `\N`) + `"`
}

func (s scalars) single() string { return "'" + s.flow("''", `\n`, "#", ": ", " # ", `"`) + "'" }

func (s scalars) plain() string { return "a" + s.flow("'", `"`, "#", ":", "-") + "z" }

// flow returns random words for a YAML flow scalar. The words are separated by spaces, line breaks or the
// strings in more.
func (s scalars) flow(more ...string) string {
	var b strings.Builder
	for range 1 + s.IntN(6) {
		b.WriteString(s.of("one", "two", "x", "$$a"))
		b.WriteString(s.of(append(more, "", " ", "   ", "\n        ", "\n\n        ", " \n        ")...))
	}
	return b.String() + "end"
}

// TestScalarsSameAsDocker checks that shoal and the Docker CLI read all YAML scalar styles identically: in
// arguments, in environment variables, and in the output of "stack config".
func TestScalarsSameAsDocker(t *testing.T) {
	testenv.Need(t, testenv.Programs("docker"))
	random := scalars{seeded(t)}
	var written []string
	text := "version: '3.8'\nservices:\n"
	for i := range 300 {
		written = append(written, random.any())
		text += fmt.Sprintf("  s%d:\n    image: x\n    command:\n      - %s\n    environment:\n      A: %[2]s\n", i, written[i])
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.yml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	want := deployedBy(t, dir, nil, "a.yml")
	stack, project := loadStack(t, Input{Name: "st", Files: []string{"a.yml"}, Dir: dir})
	got := asked(stack)
	for i, scalar := range written {
		name := fmt.Sprintf("service st_s%d", i)
		a, b := want[name].(swarm.ServiceSpec).TaskTemplate.ContainerSpec, got[name].(swarm.ServiceSpec).TaskTemplate.ContainerSpec
		if d := cmp.Diff(a, b); d != "" {
			t.Errorf("%q (-docker +shoal):\n%s", scalar, d)
		}
	}
	one, err := project.YAML()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "config.yml"), one, 0o600); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(got, deployedBy(t, dir, nil, "config.yml")); diff != "" {
		t.Errorf("the output of stack config (-files +config):\n%s", diff)
	}
}
