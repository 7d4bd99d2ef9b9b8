package main

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/crashes/points"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// fakeOperation has four commits. A crash after the second one makes the command fail, a crash after the third one
// changes the end state, and a run with a crash never reaches the fourth one.
func fakeOperation(_ context.Context, request runner.Request) (runner.Outcome, error) {
	values := map[string]string{points.CommitsValue: "4", points.EndStatePrefix + "tasks": "web.1 running"}
	result := story.Result{Story: request.Story, Values: values}
	switch {
	case strings.Contains(request.Story, "after=2"):
		values[points.RepairedValue] = "true"
	case strings.Contains(request.Story, "after=3"):
		result.Violations = []story.Violation{{Checker: "crash-points", Message: "a task is missing"}}
	}
	if strings.Contains(request.Story, "after=") && !strings.Contains(request.Story, "after=4") {
		values[points.CrashedValue] = "true"
	}
	return runner.Outcome{Result: result}, nil
}

func playFakeCrashPoints(t *testing.T, play func(context.Context, runner.Request) (runner.Outcome, error)) (simulator, string, error) {
	t.Helper()
	s, output := fakeSimulator(t, "crashes rollback-3 -first 7 -down 20s")
	s.play = play
	operations, err := points.Select(s.names)
	if err != nil {
		t.Fatal(err)
	}
	failed, err := s.playCrashPoints(t.Context(), operations)
	if !failed && err == nil {
		t.Error("the command has succeeded")
	}
	return s, output.String(), err
}

func TestFailingCrashPointIsSavedWithItsExpectedEndState(t *testing.T) {
	s, output, err := playFakeCrashPoints(t, fakeOperation)
	if err != nil {
		t.Fatal(err)
	}
	expectText(t, output, "FAIL rollback-3-commit-3: crash-points: a task is missing", "rollback-3 4 3 1 1", "3 crashes, 1 stories failed")
	expectFile(t, filepath.Join(s.outDir, "rollback-3-commit-3.story"),
		"seed 7 cluster managers=3 workers=0", "crash-point after=3 for=20s", `expect-end part=tasks is="web.1 running"`)
}

func TestOperationThatFailsWithoutACrashHasNoCrashPoints(t *testing.T) {
	_, output, _ := playFakeCrashPoints(t, func(context.Context, runner.Request) (runner.Outcome, error) {
		return runner.Outcome{Result: story.Result{Violations: []story.Violation{{Checker: "serving"}}}}, nil
	})
	expectText(t, output, "FAIL rollback-3-without-crash", "0 crashes, 1 stories failed")
}

func TestOperationWithoutCommitsIsAnError(t *testing.T) {
	_, _, err := playFakeCrashPoints(t, func(context.Context, runner.Request) (runner.Outcome, error) { return runner.Outcome{}, nil })
	if err == nil || !strings.Contains(err.Error(), "made no commit") {
		t.Errorf("got %v", err)
	}
}
