package story

import (
	"fmt"
	"time"
)

// Result is the output of one simulation.
type Result struct {
	// Story is the text of the story that was played.
	Story      string
	Violations []Violation
	// Trace lists what happened, one line per event.
	Trace []string
	// Simulated is the virtual time that the story took.
	Simulated time.Duration
	// Reached counts how often the simulation reached each endpoint, label, job or situation. A count of 0 marks
	// something that some story must reach.
	Reached map[string]int
	// Values holds observations that a test compares between stories, such as the final state.
	Values map[string]string
}

// Violation is a broken guarantee.
type Violation struct {
	// Checker is the name of the checker that found the violation.
	Checker string
	// At is the virtual time since the start of the story, or 0 if the time is unknown.
	At      time.Duration
	Message string
}

func (v Violation) String() string {
	if v.At == 0 {
		return v.Checker + ": " + v.Message
	}
	return fmt.Sprintf("%s at %s: %s", v.Checker, v.At.Round(time.Millisecond), v.Message)
}

// Find returns the first violation that the given checker reported.
func (r Result) Find(checker string) (Violation, bool) {
	for _, violation := range r.Violations {
		if violation.Checker == checker {
			return violation, true
		}
	}
	return Violation{}, false
}
