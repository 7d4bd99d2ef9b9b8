package main

import (
	"strings"
	"testing"
)

// replay returns the results of events such as "fail:TestA". The event "end" is the last line of the test binary.
func replay(events, listed string) *results {
	r := newResults(map[string]string{})
	for name := range strings.FieldsSeq(listed) {
		r.accepted[name] = "wording: a text"
	}
	for e := range strings.FieldsSeq(events) {
		if action, name, ok := strings.Cut(e, ":"); ok {
			r.record(event{Action: action, Test: name})
		} else {
			r.record(event{Action: "output", Output: "FAIL\n"})
		}
	}
	return r
}

func TestProblems(t *testing.T) {
	for _, c := range []struct{ name, events, listed, want string }{
		{"all pass", "pass:A skip:B end", "", ""},
		{"a break", "pass:A fail:B end", "", "B fails"},
		{"a listed test", "fail:A/x fail:A end", "A", ""},
		{"a longer name", "fail:A fail:AB end", "A", "AB fails"},
		{"a listed subtest", "fail:A/x pass:A/y fail:A end", "A/x", ""},
		{"another subtest", "fail:A/x fail:A/y fail:A end", "A/x", "A/y fails"},
		{"a listed test passes", "pass:A end", "A", "A passes"},
		{"a listed test is missing", "pass:A end", "B", "has not run"},
		{"a build failure", "", "", "did not compile"},
		{"a timeout in a listed test", "pass:A run:B", "B", "timed out"},
		{"a panic in a listed test", "pass:A fail:B", "B", "panicked"},
		{"only skipped tests", "skip:A end", "", "no test has run"},
	} {
		got := strings.Join(replay(c.events, c.listed).problems(true), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the problems are %q, want %q", c.name, got, c.want)
		}
	}
}

func TestParentOfAcceptedSubtestIsRepeated(t *testing.T) {
	parents, subtests := replay("fail:A/x.y fail:A fail:B/x fail:B fail:C end", "A/x.y B").partlyAccepted()
	if got, want := exactPattern(parents)+" "+exactPattern(subtests), `^A$ ^A$/^x\.y$`; got != want {
		t.Errorf("the patterns are %s, want %s", got, want)
	}
}

// A test that stops at its first failing step shows one accepted step in each run.
func TestRepeatsReachLaterSteps(t *testing.T) {
	const listed = "A/1 A/2"
	runs := map[string]string{
		`^A$/^1$`:         "fail:A/2 fail:A end",
		`^A$/^1$|^A$/^2$`: "fail:A/3 fail:A end",
	}
	first := replay("fail:A/1 fail:A end", listed)
	problems, err := repeatWithoutAccepted(first, func(flags ...string) (*results, error) {
		return replay(runs[flags[len(flags)-1]], listed), nil
	})
	if err != nil || len(problems) != 2 || !strings.HasPrefix(problems[1], "A/3 fails") {
		t.Errorf("the repeats have the problems %q and the error %v, want the failures of A and A/3", problems, err)
	}
	if problems := first.problems(true); len(problems) > 0 {
		t.Errorf("the first run has the problems %q, although A/2 has failed in a repeat", problems)
	}
}

func TestParseAccepted(t *testing.T) {
	if _, err := parseAccepted(acceptedText); err != nil {
		t.Error(err)
	}
	for _, text := range []string{"A", "A wording:", "A flaky: sometimes", "A wording: x\nA wording: y"} {
		if _, err := parseAccepted(text); err == nil {
			t.Errorf("%q is valid", text)
		}
	}
}
