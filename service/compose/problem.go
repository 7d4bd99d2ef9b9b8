package compose

import (
	"errors"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// Problem is an error or a warning about a stack. Pos is zero if it is not about a line of a file.
type Problem struct {
	Pos  Pos
	Text string
}

// Error returns the problem's message, prefixed with the file and line if they are known.
func (p Problem) Error() string {
	if p.Pos.File == "" {
		return p.Text
	}
	return p.Pos.String() + ": " + p.Text
}

// UnsetVariableError marks an error that a value for the variable Name would fix.
type UnsetVariableError struct {
	Name string
	Err  error
}

// Error returns the message of Err.
func (e *UnsetVariableError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *UnsetVariableError) Unwrap() error { return e.Err }

// Problems splits an error from package compose or package deploy into individual problems, each with its
// position in the Compose files.
func Problems(err error) (problems []Problem) {
	switch e := err.(type) { // Check the error's type without unwrapping it, so that the message of a wrapping error is not lost.
	case nil:
	case Problem:
		problems = append(problems, e)
	case *UnsetVariableError:
		return Problems(e.Err)
	case interface{ Unwrap() []error }:
		if errors.Join(e.Unwrap()...).Error() != err.Error() {
			return ProblemsIn(err.Error())
		}
		for _, part := range e.Unwrap() {
			problems = append(problems, Problems(part)...)
		}
	default:
		return ProblemsIn(err.Error())
	}
	return problems
}

// positionPrefix matches a "file:line: " prefix at the start of a message, in the format of Pos.String.
var positionPrefix = lazyregexp.New(`^(the file|[^:\s]+):(\d+): `)

// ProblemsIn converts each line of the given messages, such as Project.Warnings, to a Problem.
func ProblemsIn(messages ...string) (problems []Problem) {
	for line := range strings.Lines(strings.Join(messages, "\n")) {
		p := Problem{Text: strings.TrimSpace(line)}
		if at := positionPrefix().FindStringSubmatch(p.Text); at != nil {
			number, _ := strconv.Atoi(at[2])
			p = Problem{Pos: Pos{File: at[1], Line: number}, Text: p.Text[len(at[0]):]}
		}
		if p.Text != "" {
			problems = append(problems, p)
		}
	}
	return problems
}
