package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// failure is a story in which a checker found a violation.
type failure struct {
	// name is the name of the saved files, without their extensions.
	name    string
	request runner.Request
	outcome runner.Outcome
	checker string
}

func newFailure(request runner.Request, outcome runner.Outcome, checker string) failure {
	// The same seed gives another story in each theme, and another result with each mutant.
	name := fmt.Sprintf("seed-%d", request.Seed)
	for _, prefix := range []string{request.Theme, request.Mutant} {
		if prefix != "" {
			name = prefix + "-" + name
		}
	}
	return failure{name: name, request: request, outcome: outcome, checker: checker}
}

// investigate saves a failure and shrinks it if there is a budget. It returns the text for the user.
func (s simulator) investigate(ctx context.Context, f failure) (string, error) {
	file, err := s.save(f)
	if err != nil {
		return "", err
	}
	report := ""
	if s.shrink > 0 {
		var shrunk *failure
		shrunk, report, err = s.shrinkFailure(ctx, f)
		if shrunk != nil {
			file, err = s.save(*shrunk)
		}
	}
	return report + "  replay: " + s.replayCommand(file, f.request.Mutant) + "\n", err
}

// shrinkFailure returns the shortest failure that it finds, and a description. The failure is nil if the story
// did not fail again.
func (s simulator) shrinkFailure(ctx context.Context, f failure) (*failure, string, error) {
	original, err := story.Parse(f.outcome.Story)
	if err != nil {
		return nil, "", fmt.Errorf("parse the story of %s: %w", f.name, err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	failing := map[string]runner.Outcome{}
	shrunk, rate := story.Shrink(ctx, original, s.shrink, func(candidate story.Story) bool {
		text := candidate.String()
		outcome, err := s.play(ctx, runner.Request{Story: text, Log: f.request.Log, Mutant: f.request.Mutant})
		if err != nil {
			cancel(err)
		}
		_, fails := outcome.Find(f.checker)
		if fails {
			failing[text] = outcome
		}
		return fails
	})
	if ctx.Err() != nil {
		return nil, "", context.Cause(ctx)
	}
	outcome, reproduced := failing[shrunk.String()]
	if !reproduced {
		return nil, fmt.Sprintf("%s was not shrunk: the story %s\n", f.name, rate), nil
	}
	violation, _ := outcome.Find(f.checker)
	report := fmt.Sprintf("%s, shrunk from %d to %d steps, %s: %s\n%s",
		f.name, len(original.Steps), len(shrunk.Steps), rate, firstLine(violation.String()), indent(shrunk.String(), "    "))
	f.name += ".shrunk"
	f.outcome = outcome
	return &f, report, nil
}

// save writes the story and the trace of a failure, and returns the path of the story.
func (s simulator) save(f failure) (string, error) {
	if err := os.MkdirAll(s.outDir, 0o755); err != nil {
		return "", err
	}
	base := filepath.Join(s.outDir, f.name)
	comment := indent(headline(f.outcome.Violations), "# ")
	if err := os.WriteFile(base+".story", []byte(comment+f.outcome.Story), 0o644); err != nil {
		return "", err
	}
	return base + ".story", os.WriteFile(base+".trace", []byte(traceText(f.outcome)+violationsText(f.outcome.Violations)), 0o644)
}

func (s simulator) replayCommand(file, mutant string) string {
	command := "go run ./internal/test/simulation/cmd/simulate"
	if s.binary != "" {
		command += " -bin " + s.binary
	}
	if mutant != "" {
		command += " -mutant " + mutant
	}
	if s.cpuLimit != runner.DefaultCPULimit {
		command += " -cpu-limit " + s.cpuLimit.String()
	}
	return command + " -story " + file + " -trace"
}

// traceText returns the trace, followed by the output of the child process.
func traceText(outcome runner.Outcome) string {
	return indent(strings.Join(outcome.Trace, "\n"), "") + indent(outcome.Output, "")
}

func violationsText(violations []story.Violation) string {
	var text strings.Builder
	for _, violation := range violations {
		fmt.Fprintf(&text, "FAIL %s\n", violation)
	}
	return text.String()
}

// headline describes one or more violations in one line.
func headline(violations []story.Violation) string {
	line := firstLine(violations[0].String())
	if others := checkers(violations)[1:]; len(others) > 0 {
		line += " (also: " + strings.Join(others, ", ") + ")"
	}
	return line
}

// checkers returns each checker once, in the order of their first violations.
func checkers(violations []story.Violation) []string {
	var names []string
	for _, violation := range violations {
		if !slices.Contains(names, violation.Checker) {
			names = append(names, violation.Checker)
		}
	}
	return names
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// indent puts the prefix before each line, and ends each line with a newline.
func indent(text, prefix string) string {
	var indented strings.Builder
	for line := range strings.Lines(text) {
		indented.WriteString(prefix + strings.TrimSuffix(line, "\n") + "\n")
	}
	return indented.String()
}
