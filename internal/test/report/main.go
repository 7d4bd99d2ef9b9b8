// Command report formats the output of `go test -json` like the output of `go test`: one line per package,
// and output only for failed tests. While there is no other output, it prints the progress. At the end, it lists the
// slowest tests, the reasons for skipped tests, the messages of the failed tests without the logs of their testbed
// hosts, and the numbers of tests. It exits with status 1 if a test has failed, or if its input has a line "FAIL",
// which the Makefile adds when `go test` fails.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"strings"
	"time"
)

// shown is the number of slowest tests to list.
const shown = 10

// progressInterval is the longest time without output.
const progressInterval = 15 * time.Second

func main() {
	r := newReport()
	if err := r.read(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)
		os.Exit(1)
	}
	if r.failures() > 0 {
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

	running map[test]bool
	results map[string]counts   // by package
	skipped map[string][]string // the names of tests by the reason
}

func newReport() *report {
	return &report{
		said:    map[test][]string{},
		running: map[test]bool{},
		results: map[string]counts{},
		skipped: map[string][]string{},
	}
}

// read prints the report while it reads the output of the tests.
func (r *report) read(from io.Reader, to io.Writer) error {
	in := bufio.NewScanner(from)
	in.Buffer(nil, math.MaxInt)
	lines := make(chan string)
	go func() {
		defer close(lines)
		for in.Scan() {
			lines <- in.Text() + "\n"
		}
	}()
	start := time.Now()
	silence := time.NewTicker(progressInterval)
	defer silence.Stop()
	for {
		select {
		case <-silence.C:
			fmt.Fprint(to, r.progress(time.Since(start)))
		case line, open := <-lines:
			if !open {
				_, err := io.WriteString(to, r.summary())
				return errors.Join(in.Err(), err)
			}
			if text := r.take(line); text != "" {
				fmt.Fprint(to, text)
				silence.Reset(progressInterval)
			}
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
	case "run", "cont":
		r.running[t] = true
	case "pause":
		delete(r.running, t)
	case "output":
		switch {
		case strings.HasPrefix(e.Output, "=== "), e.Test == "" && e.Output == "PASS\n":
			return ""
		case e.Test == "":
			return packageLine(e.Output, r.results[e.Package])
		}
		r.said[t] = append(r.said[t], e.Output)
	case "pass", "fail", "skip":
		if e.Test == "" {
			if e.Action == "fail" && r.results[e.Package]["fail"] == 0 {
				r.count(e.Package, "fail") // The package did not compile, crashed or timed out.
			}
			maps.DeleteFunc(r.running, func(t test, _ bool) bool { return t.pkg == e.Package })
			return r.unfinished(e.Package)
		}
		r.count(e.Package, e.Action)
		delete(r.running, t)
		said := r.said[t]
		delete(r.said, t)
		if !strings.Contains(e.Test, "/") {
			r.ended = append(r.ended, timed{t, time.Duration(e.Elapsed * float64(time.Second))})
		}
		if e.Action == "skip" {
			reason := skipReason(said)
			r.skipped[reason] = append(r.skipped[reason], e.Test)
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
