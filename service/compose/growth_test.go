package compose

import (
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/growth"
)

// loading returns a benchmark step that loads a generated stack file of size n and converts it to a stack.
func loading(file func(n int) string) growth.Prepare {
	return func(t testing.TB, n int) func() {
		text := file(n)
		return func() {
			p, err := Load(t.Context(), Input{Name: "st", Files: []string{"-"}, Stdin: strings.NewReader(text), Alone: true})
			if err == nil {
				_, err = p.Stack("st")
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func manyServices(n int) string {
	var b strings.Builder
	b.WriteString("services:\n")
	for i := range n {
		fmt.Fprintf(&b, "  s%d:\n    image: web:1\n    command: sleep %[1]d\n    environment: {A: '%[1]d', B: x}\n    networks: [n%d]\n    secrets: [k%[2]d]\n    ports: ['80']\n    labels: {shoal.http: s%[1]d.example.com}\n", i, i/10)
	}
	b.WriteString("networks:\n")
	for i := range (n + 9) / 10 {
		fmt.Fprintf(&b, "  n%d:\n", i)
	}
	b.WriteString("secrets:\n")
	for i := range (n + 9) / 10 {
		fmt.Fprintf(&b, "  k%d: {external: true}\n", i)
	}
	return b.String()
}

// oneService returns a generator of stack files with a single service that has n lines under the given field.
func oneService(field, line string) func(n int) string {
	return func(n int) string {
		var b strings.Builder
		b.WriteString("services:\n  s:\n    image: web:1\n    " + field + ":\n")
		for i := range n {
			b.WriteString("      " + strings.ReplaceAll(line, "N", fmt.Sprint(i)) + "\n")
		}
		return b.String()
	}
}

func manyExtended(n int) string {
	var b strings.Builder
	b.WriteString("services:\n  s0: {image: 'web:1'}\n")
	for i := 1; i < n; i++ {
		fmt.Fprintf(&b, "  s%d: {extends: {service: s%d}}\n", i, i/2)
	}
	return b.String()
}

// largeBase returns a short stack file that uses "extends" to expand to hundreds of thousands of environment
// variables.
func largeBase() string {
	var b strings.Builder
	b.WriteString(oneService("environment", "N: x")(5000))
	for i := range 50 {
		fmt.Fprintf(&b, "  s%d: {extends: {service: s}}\n", i)
	}
	return b.String()
}

func manyAliases(n int) string {
	var b strings.Builder
	b.WriteString("x-all: &all {image: 'web:1', environment: &env {A: 1}, command: run}\nservices:\n")
	for i := range n {
		fmt.Fprintf(&b, "  s%d: {<<: *all, labels: {<<: *env}}\n", i)
	}
	return b.String()
}

func longCommand(n int) string {
	return "services:\n  s:\n    image: web:1\n    command: " + strings.Repeat("x", n) + "\n"
}

// BenchmarkGrowth loads stack files with many services, and with one service that has many entries.
func BenchmarkGrowth(b *testing.B) {
	b.Run("services", func(b *testing.B) { growth.Bench(b, 100, loading(manyServices)) })
	b.Run("extends", func(b *testing.B) { growth.Bench(b, 100, loading(manyExtended)) })
	b.Run("aliases", func(b *testing.B) { growth.Bench(b, 100, loading(manyAliases)) })
	b.Run("command", func(b *testing.B) { growth.Bench(b, 12<<10, loading(longCommand)) })
	for _, list := range []struct{ field, line string }{
		{"environment", "N: $A"}, {"labels", "lN: x"}, {"ports", "- '1N:1'"}, {"volumes", "- /N:/N"}, {"extra_hosts", "- hN:1.1.1.1"}, {"cap_add", "- X"},
	} {
		b.Run(list.field, func(b *testing.B) { growth.Bench(b, 1000, loading(oneService(list.field, list.line))) })
	}
}

// TestLongCommandsAreSplitOnce checks that the time to split a long command into words does not grow
// quadratically with its length, which would take minutes.
func TestLongCommandsAreSplitOnce(t *testing.T) { growth.Check(t, 12<<10, loading(longCommand)) }
