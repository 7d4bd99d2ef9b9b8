// Command report formats the output of `go test -json` like the output of `go test`: one line per package,
// and output only for failed tests. At the end, it lists the slowest tests and the messages of the failed
// tests, without the logs of their testbed hosts. It exits with status 1 if its input has a line "FAIL",
// which the Makefile adds when `go test` fails.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
)

// shown is the number of slowest tests to list.
const shown = 10

func main() {
	r := report{said: map[test][]string{}}
	err := r.read(os.Stdin, os.Stdout)
	if err == nil {
		err = r.slowest(os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)
	}
	if err != nil || r.failed {
		os.Exit(1)
	}
}

// event is an event as described by `go doc test2json`.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

type test struct{ pkg, name string }

type timed struct {
	test
	took time.Duration
}

type report struct {
	said   map[test][]string // output of tests that have not ended
	ended  []timed
	causes string // the last messages of failed tests
	failed bool
}

func (r *report) read(from io.Reader, to io.Writer) error {
	in := bufio.NewReader(from)
	for {
		line, err := in.ReadString('\n')
		if line != "" {
			if _, err := io.WriteString(to, r.take(line)); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// take processes a line of the input and returns the text to print.
func (r *report) take(line string) string {
	var e event
	if json.Unmarshal([]byte(line), &e) != nil || e.Action == "" {
		r.failed = r.failed || strings.TrimSpace(line) == "FAIL"
		return line
	}
	t := test{e.Package, e.Test}
	switch e.Action {
	case "build-output":
		return e.Output
	case "output":
		switch {
		case strings.HasPrefix(e.Output, "=== "), e.Test == "" && e.Output == "PASS\n":
			return ""
		case e.Test == "":
			return e.Output
		}
		r.said[t] = append(r.said[t], e.Output)
	case "pass", "fail", "skip":
		if e.Test == "" {
			return r.unfinished(e.Package)
		}
		said := r.said[t]
		delete(r.said, t)
		if !strings.Contains(e.Test, "/") {
			r.ended = append(r.ended, timed{t, time.Duration(e.Elapsed * float64(time.Second))})
		}
		if e.Action == "fail" {
			r.causes += causes(e.Test, said)
			return strings.Join(said, "")
		}
	}
	return ""
}

// causeLines is how many lines of each message of a failed test are repeated at the end of the report.
const causeLines = 4

// causes returns the first lines of each of the last messages that a failed test logged.
func causes(name string, said []string) string {
	const continued = "        " // how package testing indents the further lines of a message
	var messages []string
	room := 0
	for _, line := range said {
		switch {
		case strings.Contains(line, "_test.go:"):
			messages = append(messages, name+": "+strings.TrimLeft(line, " "))
			room = causeLines - 1
		case room > 0 && strings.HasPrefix(line, continued):
			messages[len(messages)-1] += line
			room--
		default:
			room = 0
		}
	}
	return strings.Join(messages[max(0, len(messages)-shown):], "")
}

// unfinished returns the output of tests that were running when their package
// ended, by a panic or a timeout.
func (r *report) unfinished(pkg string) string {
	var out strings.Builder
	for t, said := range r.said {
		if t.pkg == pkg {
			out.WriteString(strings.Join(said, ""))
			delete(r.said, t)
		}
	}
	return out.String()
}

func (r *report) slowest(to io.Writer) error {
	slices.SortStableFunc(r.ended, func(a, b timed) int { return cmp.Compare(b.took, a.took) })
	out := "\nThe slowest tests:\n"
	for _, t := range r.ended[:min(shown, len(r.ended))] {
		out += fmt.Sprintf("%7.1fs  %s %s\n", t.took.Seconds(), t.pkg, t.name)
	}
	if r.causes != "" {
		out += "\nThe failed tests said:\n" + r.causes
	}
	_, err := io.WriteString(to, out)
	return err
}
