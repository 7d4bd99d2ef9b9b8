package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// counts holds numbers of tests and subtests by the action that ended them: pass, fail or skip.
type counts map[string]int

func (r *report) count(pkg, action string) {
	if r.results[pkg] == nil {
		r.results[pkg] = counts{}
	}
	r.results[pkg][action]++
}

func (r *report) total(action string) (n int) {
	for _, results := range r.results {
		n += results[action]
	}
	return n
}

// failures returns the number of failed tests. If `go test` has failed without running a package, that counts as one.
func (r *report) failures() int {
	if r.failed {
		return max(1, r.total("fail"))
	}
	return r.total("fail")
}

// packageLine adds the number of skipped tests to a package's "ok" line.
func packageLine(line string, results counts) string {
	if !strings.HasPrefix(line, "ok  ") || results["skip"] == 0 {
		return line
	}
	if results["pass"] == 0 {
		line = strings.Replace(line, "ok  ", "skip", 1)
	}
	return fmt.Sprintf("%s\t(skipped: %d)\n", strings.TrimSpace(line), results["skip"])
}

var loggedMessage = regexp.MustCompile(`^\s+\S+\.go:\d+: (.+)`)

// skipReason returns the last message of a skipped test.
func skipReason(said []string) string {
	for _, line := range slices.Backward(said) {
		if match := loggedMessage.FindStringSubmatch(line); match != nil {
			return match[1]
		}
	}
	return "no reason given"
}

// progress returns a line that says how many tests have finished, and which are running.
func (r *report) progress(elapsed time.Duration) string {
	var names []string
	for t := range r.running {
		name, _, _ := strings.Cut(t.name, "/")
		names = append(names, name)
	}
	slices.Sort(names)
	activity := "compiling"
	if len(names) > 0 {
		activity = "running " + strings.Join(slices.Compact(names), " ")
	}
	finished := r.total("pass") + r.total("fail") + r.total("skip")
	return fmt.Sprintf("... \t%s, %d finished, %s\n", elapsed.Round(time.Second), finished, activity)
}

// summary returns the end of the report.
func (r *report) summary() string {
	slices.SortStableFunc(r.ended, func(a, b timed) int { return cmp.Compare(b.took, a.took) })
	out := "\nThe slowest tests:\n"
	for _, t := range r.ended[:min(shown, len(r.ended))] {
		out += fmt.Sprintf("%7.1fs  %s %s\n", t.took.Seconds(), t.pkg, t.name)
	}
	if len(r.skipped) > 0 {
		out += "\nThe skipped tests:\n"
	}
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		names := r.skipped[reason]
		who := names[0]
		if len(names) > 1 {
			who += fmt.Sprintf(" and %d more", len(names)-1)
		}
		out += who + ": " + reason + "\n"
	}
	if r.causes != "" {
		out += "\nThe failed tests said:\n" + r.causes
	}
	return out + fmt.Sprintf("\n%d passed, %d failed, %d skipped\n", r.total("pass"), r.failures(), r.total("skip"))
}
