package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// These are the states of a test, with the names that "go doc test2json" gives their actions.
const (
	running = "run"
	passed  = "pass"
	failed  = "fail"
	skipped = "skip"
)

type event struct {
	Action, Test, Output string
	Elapsed              float64
}

// results collects the outcome of one "go test -json".
type results struct {
	accepted map[string]string
	states   map[string]string
	output   map[string][]string
	// isComplete is set by the last line of the test binary. A build failure, a panic and a timeout leave that line out.
	isComplete bool
}

func newResults(accepted map[string]string) *results {
	return &results{accepted: accepted, states: map[string]string{}, output: map[string][]string{}}
}

// read records events, and prints the progress and the output of each test that fails unexpectedly or does not finish.
func (r *results) read(events io.Reader, progress io.Writer) error {
	for decoder := json.NewDecoder(events); ; {
		var e event
		if err := decoder.Decode(&e); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return fmt.Errorf("read the output of go test: %w", err)
		}
		if _, err := io.WriteString(progress, r.record(e)); err != nil {
			return err
		}
	}
	var unfinished []string
	for _, name := range r.with(running) {
		unfinished = append(unfinished, r.output[name]...)
	}
	_, err := io.WriteString(progress, strings.Join(unfinished, ""))
	return err
}

// record notes an event, and returns the text to print for it.
func (r *results) record(e event) string {
	if e.Test == "" {
		if e.Output == "PASS\n" || e.Output == "FAIL\n" {
			r.isComplete = true
		}
		if r.isComplete {
			return "" // The verdict of go test does not know the accepted failures.
		}
		return e.Output
	}
	switch e.Action {
	case "output":
		r.output[e.Test] = append(r.output[e.Test], e.Output)
	case running:
		r.states[e.Test] = running
	case passed, failed, skipped:
		r.states[e.Test] = e.Action
		return r.describe(e)
	}
	return ""
}

func (r *results) describe(e event) string {
	title := fmt.Sprintf("%s (%.0f s)", e.Test, e.Elapsed)
	switch {
	case e.Action == failed && !r.isAccepted(e.Test):
		return strings.Join(r.output[e.Test], "")
	case e.Action == failed:
		return strings.TrimSpace("accepted "+title+" "+r.accepted[e.Test]) + "\n"
	case isSubtest(e.Test):
		return ""
	}
	return fmt.Sprintf("%-8s %s\n", e.Action, title)
}

func isSubtest(name string) bool { return strings.Contains(name, "/") }

// with returns the sorted names of the tests and subtests in a state.
func (r *results) with(state string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.states)), func(name string) bool { return r.states[name] != state })
}

// isAccepted reports whether the list has a failed test, one of its parents, or all of its failed subtests.
func (r *results) isAccepted(name string) bool {
	for listed := range r.accepted {
		if strings.HasPrefix(name+"/", listed+"/") {
			return true
		}
	}
	subtests := slices.DeleteFunc(r.with(failed), func(other string) bool { return !strings.HasPrefix(other, name+"/") })
	return len(subtests) > 0 && !slices.ContainsFunc(subtests, func(subtest string) bool { return !r.isAccepted(subtest) })
}

// partlyAccepted returns the tests that are accepted only because of their subtests, and those subtests.
func (r *results) partlyAccepted() (parents, subtests []string) {
	for _, name := range r.with(failed) {
		isListed := r.accepted[name] != ""
		if isSubtest(name) && isListed {
			subtests = append(subtests, name)
		}
		if !isSubtest(name) && !isListed && r.isAccepted(name) {
			parents = append(parents, name)
		}
	}
	return parents, subtests
}

// problems returns the reasons why the run is a failure. hasRunAll is false if a pattern has selected the tests.
func (r *results) problems(hasRunAll bool) (problems []string) {
	if !r.isComplete {
		problems = append(problems, "the tests did not compile, have panicked, or have timed out")
	}
	if len(r.with(passed))+len(r.with(failed)) == 0 {
		return append(problems, "no test has run")
	}
	for _, name := range r.with(failed) {
		if !r.isAccepted(name) {
			problems = append(problems, name+" fails: fix the break, or say in accepted.txt why it is none")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.accepted)) {
		switch state := r.states[name]; {
		case state == passed:
			problems = append(problems, name+" passes: remove it from accepted.txt")
		case state == "" && hasRunAll:
			problems = append(problems, name+" is in accepted.txt, but has not run")
		}
	}
	return problems
}

// summary counts the tests, without their subtests.
func (r *results) summary() string {
	tests := func(state string) []string { return slices.DeleteFunc(r.with(state), isSubtest) }
	breaks := len(slices.DeleteFunc(tests(failed), r.isAccepted))
	return fmt.Sprintf("%d passed, %d failed, %d failed as accepted, %d skipped",
		len(tests(passed)), breaks, len(tests(failed))-breaks, len(tests(skipped)))
}
