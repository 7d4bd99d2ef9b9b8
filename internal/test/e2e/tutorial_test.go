package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"shoal/internal/test/testbed"
)

// TestTutorial runs the commands of docs/tutorial.md in order, on a terminal of the host whose
// name stands before each, and compares what they print with the page.
//
// Three things differ from the page: Docker Hub is a registry in which nginx is the test image
// (see dockerHub), words that are different each time stand for any of their kind (see varying),
// and a host is not switched off, which could reach the machine, but crashed.
func TestTutorial(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := linesOf(string(page))
	if len(commands) < 10 {
		t.Fatalf("the page has %d commands", len(commands))
	}
	bed := testbed.Start(t, 2)
	dockerHub(t, bed, "nginx:1.28")
	hosts := map[string]*testbed.Host{}
	for _, h := range bed.Hosts() {
		hosts[h.Name] = h
	}
	dir, values := t.TempDir(), map[string]string{}
	for _, s := range commands {
		h := hosts[s.host]
		if h == nil {
			t.Fatalf("%s# %s: there is no such host", s.host, s.command)
		}
		if s.command == "poweroff -ff" {
			if err := h.LinkDown(); err != nil {
				t.Fatal(err)
			}
			do(t, h.Crash)
			continue
		}
		command := varies.ReplaceAllStringFunc(s.command, func(word string) string { return cmp.Or(values[word], word) })
		attempt := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			r := h.Run(ctx, "sh", "-c", `cd "$1" && exec script -qec "$2" /dev/null`, "terminal", dir, command)
			got := screen(r.Stdout)
			if !s.matches(got, values) {
				return errors.Join(r.Err(), fmt.Errorf("%s# %s\n%s\nThe page has:\n%s", s.host, command, got, s.output))
			}
			return r.Err()
		}
		if lists.MatchString(s.command) { // the state may need a moment
			testbed.Eventually(t, patience, attempt)
		} else if err := attempt(); err != nil {
			t.Fatal(err)
		}
	}
}

// typed is a command of the page, with the output that the page has below it.
type typed struct{ host, command, output string }

var (
	console = regexp.MustCompile("(?ms)^```console\n(.*?)^```$")
	prompt  = regexp.MustCompile(`^(\w+)# (.*)$`)
	lists   = regexp.MustCompile(`^(shoal \w+ (ls|ps)\b|curl )`)
)

func linesOf(page string) (commands []typed) {
	for _, block := range console.FindAllStringSubmatch(page, -1) {
		for line := range strings.Lines(block[1]) {
			if m := prompt.FindStringSubmatch(strings.TrimSuffix(line, "\n")); m != nil {
				commands = append(commands, typed{host: m[1], command: m[2]})
			} else if n := len(commands); n > 0 {
				commands[n-1].output += line
			}
		}
	}
	return commands
}

// varying are the kinds of words that are different each time. One in the page stands for any of
// its kind, and for the same one wherever the page repeats it; only ages may change.
var varying = []string{
	`SWMTKN-1-[0-9a-z]+-[0-9a-z]+`,
	`[0-9a-z]{25}`, `[0-9a-z]{12}`, // IDs, also shortened ones
	`\d+\.\d+\.\d+\.\d+`, // addresses
	`fd[0-9a-f]{2}:[0-9a-f:]+[0-9a-f]`,
	`\d\d\d\d-\d\d-\d\d`,
	`\d+\.\d+\.\d+(?:\+\w+)?`, // versions of the engine
	`(?i:less than an?|about an?|\d+) (?:second|minute)s? ago`,
}

var (
	varies = regexp.MustCompile(`\b(?:` + strings.Join(varying, "|") + `)\b`)
	blanks = regexp.MustCompile(`\s+`) // columns are as wide as their longest word
)

// matches reports whether an output is that of the page, and adds what the page's words stand for
// to values.
func (s typed) matches(got string, values map[string]string) bool {
	var pattern strings.Builder
	var words []string
	fixed := func(text string) {
		pattern.WriteString(blanks.ReplaceAllString(regexp.QuoteMeta(text), `\s+`))
	}
	want, end := strings.TrimSpace(s.output), 0
	for _, at := range varies.FindAllStringIndex(want, -1) {
		word := want[at[0]:at[1]]
		if !strings.ContainsAny(word, "0123456789") && !strings.Contains(word, " ") {
			continue // a long word
		}
		kind := slices.IndexFunc(varying, func(kind string) bool { return regexp.MustCompile("^(?:" + kind + ")$").MatchString(word) })
		fixed(want[end:at[0]])
		pattern.WriteString("(" + varying[kind] + ")")
		words, end = append(words, word), at[1]
	}
	fixed(want[end:])
	found := regexp.MustCompile("^" + pattern.String() + "$").FindStringSubmatch(strings.TrimSpace(got))
	if found == nil {
		return false
	}
	seen := map[string]string{}
	for i, word := range words {
		if strings.Contains(word, " ") {
			continue
		}
		if value := cmp.Or(values[word], seen[word], found[i+1]); value != found[i+1] {
			return false
		}
		seen[word] = found[i+1]
	}
	maps.Copy(values, seen)
	return true
}

var control = regexp.MustCompile(`\x1b\[(\d*)([AJK])|\r|\n|[^\x1b\r\n]+`)

// screen returns what a terminal shows after an output that repaints whole lines.
func screen(output string) string {
	rows, row := []string{""}, 0
	for _, m := range control.FindAllStringSubmatch(output, -1) {
		switch {
		case m[2] == "A":
			up, _ := strconv.Atoi(m[1]) // always a number here
			row = max(0, row-up)
		case m[2] == "J":
			rows = append(rows[:row], "")
		case m[2] == "K" || m[0] == "\r":
		case m[0] == "\n":
			if row++; row == len(rows) {
				rows = append(rows, "")
			}
		default:
			rows[row] = m[0]
		}
	}
	return strings.Join(rows, "\n")
}
