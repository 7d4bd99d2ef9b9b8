// Package story defines what a simulation plays and what it reports. A story is a list of steps in a text format
// that people can read and edit:
//
//	seed 17
//	cluster managers=3 workers=2
//	+2.5s service-create name=web replicas=2  # Waits 2.5 seconds, then runs until the action returns.
//	+0s power-cut host=leader for=8s &        # With "&", the next step does not wait for this step.
//	+1s shoal args="service ls"               # A value with spaces or special characters is a quoted Go string.
//
// The package does not know which actions exist.
package story

import (
	"fmt"
	"strings"
	"time"
)

// Story is the input of one simulation.
type Story struct {
	// Seed is the source of the random choices that the steps leave open.
	Seed uint64
	// Steps begins with the step that creates the cluster.
	Steps []Step
}

// Step is one action of an operator, or one fault.
type Step struct {
	// Wait is the virtual time that passes before the action starts.
	Wait   time.Duration
	Action string
	Args   Args
	// Background is true if the next step does not wait for the action to return.
	Background bool
}

// String returns the text that Parse reads.
func (s Story) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "seed %d\n", s.Seed)
	for i, step := range s.Steps {
		line := step.String()
		if i == 0 {
			line = strings.TrimPrefix(line, "+0s ")
		}
		text.WriteString(line + "\n")
	}
	return text.String()
}

// String returns the step as a line of a story.
func (s Step) String() string {
	line := "+" + s.Wait.String() + " " + s.Action
	if len(s.Args) > 0 {
		line += " " + s.Args.String()
	}
	if s.Background {
		line += " &"
	}
	return line
}
