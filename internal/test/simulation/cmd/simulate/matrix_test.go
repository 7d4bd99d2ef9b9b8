package main

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/known"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/matrix"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// fakeCell refuses host paths, fails each drain, and passes all other cells.
func fakeCell(_ context.Context, request runner.Request) (runner.Outcome, error) {
	result := story.Result{Story: request.Story}
	switch {
	case strings.Contains(request.Story, "host-path"):
		result.Values = map[string]string{matrix.RefusedValue: "a good reason"}
	case strings.Contains(request.Story, "drain"):
		result.Violations = []story.Violation{{Checker: "matrix", Message: "data is lost"}}
	}
	return runner.Outcome{Result: result}, nil
}

func TestMatrixShowsEachVerdict(t *testing.T) {
	s, output := fakeSimulator(t, "matrix run/ha run/git drain/ha drain/git drain/host-path")
	s.play = fakeCell
	plan, err := planMatrix(s.options)
	if err != nil {
		t.Fatal(err)
	}
	listed := known.Failure{Symptom: "is lost", Reason: "not built yet"}
	plan.failures = known.List{"matrix/run/ha": listed, "matrix/drain/ha": listed}
	if failed, err := s.playMatrix(t.Context(), plan); !failed || err != nil {
		t.Errorf("failed: %t, error: %v", failed, err)
	}
	expectText(t, output.String(),
		"ok run/git",
		"FAIL run/ha matrix/run/ha passes now",
		"known drain/ha not built yet",
		"FAIL drain/git matrix: data is lost",
		"refused drain/host-path a good reason",
		"5 cells: 1 passed, 1 accepted refusals, 1 known failures, 2 failed")
	expectFile(t, filepath.Join(s.outDir, "drain.git.story"), "matrix-cell operation=drain settings=git")
}
