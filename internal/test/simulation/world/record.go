package world

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// maxViolations limits the violations of a run, because the first one usually causes the others.
const maxViolations = 10

// Record collects the result of a run.
type Record struct {
	began time.Time

	mu     sync.Mutex
	result story.Result
}

func newRecord() *Record {
	return &Record{began: time.Now(), result: story.Result{Reached: map[string]int{}, Values: map[string]string{}}}
}

// Tracef adds a line to the trace, which tells a person what happened.
func (r *Record) Tracef(format string, args ...any) {
	line := fmt.Sprintf("%8.3f ", time.Since(r.began).Seconds()) + fmt.Sprintf(format, args...)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.Trace = append(r.result.Trace, line)
}

// Violationf reports that a guarantee was broken. docs/concepts/guarantees.md lists the names of the checkers.
func (r *Record) Violationf(checker, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	r.Tracef("VIOLATION %s: %s", checker, message)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.result.Violations) < maxViolations {
		r.result.Violations = append(r.result.Violations, story.Violation{Checker: checker, At: time.Since(r.began), Message: message})
	}
}

// Failed reports whether any guarantee was broken so far.
func (r *Record) Failed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.result.Violations) > 0
}

// Reach counts something that the run has exercised. The name has the form "kind: thing".
func (r *Record) Reach(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.Reached[name]++
}

// Require lists something with a count of 0 until it is reached. The test of package simulation fails if no fixed story reaches it.
func (r *Record) Require(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, isListed := r.result.Reached[name]; !isListed {
		r.result.Reached[name] = 0
	}
}

// SetValue stores a value by which the runner can compare this run with others.
func (r *Record) SetValue(name, value string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.Values[name] = value
}

// Result returns a copy of everything that was recorded so far.
func (r *Record) Result() story.Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	result := r.result
	result.Trace, result.Violations = slices.Clone(result.Trace), slices.Clone(result.Violations)
	result.Reached, result.Values = maps.Clone(result.Reached), maps.Clone(result.Values)
	result.Simulated = time.Since(r.began)
	return result
}
