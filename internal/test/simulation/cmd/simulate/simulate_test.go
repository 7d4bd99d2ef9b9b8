package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/mutants"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// fakePlay takes one second. The stories of the seeds 3, 13 and so on have a step that always fails. Those of the
// seeds 5, 15 and so on have a step that fails only with the mutant "visible".
func fakePlay(ctx context.Context, request runner.Request) (runner.Outcome, error) {
	select {
	case <-ctx.Done():
		return runner.Outcome{}, ctx.Err()
	case <-time.After(time.Second):
	}
	text := request.Story
	if text == "" {
		special := map[uint64]string{3: "+3s cut\n", 5: "+3s move\n"}[request.Seed%10]
		text = fmt.Sprintf("seed %d\ncluster\n+1s create\n%s+2s scale\n", request.Seed, special)
	}
	result := story.Result{Story: text, Trace: []string{"0s started"}, Simulated: time.Minute, Reached: map[string]int{"create": 2}}
	switch {
	case strings.Contains(text, "s cut"):
		result.Violations = []story.Violation{{Checker: "writes", At: time.Second, Message: "lost a write\ndetails"}}
	case strings.Contains(text, "s move") && request.Mutant == "visible":
		result.Violations = []story.Violation{{Checker: "volumes", Message: "lost a volume"}}
	case !strings.Contains(text, "s scale"):
		// Shrinking must not follow a failure of another checker.
		result.Violations = []story.Violation{{Checker: "other", Message: "something else"}}
	}
	return runner.Outcome{Result: result, CPU: 500 * time.Millisecond}, nil
}

func fakeSimulator(t *testing.T, args string) (simulator, *strings.Builder) {
	t.Helper()
	opts, err := parseOptions(strings.Fields(args), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	opts.outDir = t.TempDir()
	var output strings.Builder
	return simulator{options: opts, play: fakePlay, stdout: &output}, &output
}

// expectText ignores the width of spaces, which tables adjust to their contents.
func expectText(t *testing.T, text string, wants ...string) {
	t.Helper()
	squeeze := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	for _, want := range wants {
		if !strings.Contains(squeeze(text), squeeze(want)) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

func expectFile(t *testing.T, file string, wants ...string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	expectText(t, string(text), wants...)
}

func TestSeedsReportAndShrinkAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, output := fakeSimulator(t, "-first 1 -seeds 8 -parallel 1 -reached")
		if failed, err := s.playSeeds(t.Context()); !failed || err != nil {
			t.Errorf("got %v, %v", failed, err)
		}
		shrunk := filepath.Join(s.outDir, "seed-3.shrunk.story")
		expectText(t, output.String(),
			"FAIL seed 3: writes at 1s: lost a write seed-3, shrunk from 4 to 2 steps, fails in 10 of 10 replays",
			"seed 3 cluster +0s cut replay:", "-story "+shrunk, "16 create", "CHECKER FAILED SEEDS writes 1 3",
			"1 failed, the last 5 without a failure", "8m0s simulated, 0.50s CPU per seed")
		expectFile(t, shrunk, "cluster +0s cut")
		expectFile(t, filepath.Join(s.outDir, "seed-3.story"), "# writes at 1s", "+3s cut +2s scale")
		expectFile(t, filepath.Join(s.outDir, "seed-3.trace"), "0s started", "details")
	})
}

func TestSeedsStop(t *testing.T) {
	for args, want := range map[string]string{
		"-parallel 3":                           "20 seeds in 7s, 2 failed",
		"-parallel 2 -for 30s":                  "60 seeds in 30s, 6 failed",
		"-parallel 2 -for 30s -seeds 2":         "2 seeds in 1s, 0 failed",
		"-parallel 1 -seeds 1000 -stop-after 2": "13 seeds in 13s, 2 failed",
	} {
		synctest.Test(t, func(t *testing.T) {
			s, output := fakeSimulator(t, "-first 1 -shrink=0 "+args)
			if _, err := s.playSeeds(t.Context()); err != nil {
				t.Error(err)
			}
			expectText(t, output.String(), want)
		})
	}
}

func TestInterruptionKeepsTheFailureAndTheSummary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, output := fakeSimulator(t, "-first 1 -for 1h -parallel 1")
		ctx, cancel := context.WithTimeout(t.Context(), 5200*time.Millisecond)
		defer cancel()
		if failed, err := s.playSeeds(ctx); !failed || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, %v", failed, err)
		}
		expectText(t, output.String(), "seed-3.story -trace", "3 seeds in 5s, 1 failed")
	})
}

func TestReplay(t *testing.T) {
	file := filepath.Join(t.TempDir(), "bug.story")
	if err := os.WriteFile(file, []byte("cluster\n+1s move\n+1s scale\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"-seed 0 -trace":     "0s started the story fails in 0 of 1 replays",
		"-seed 3 -replays 3": "lost a write details the story fails in 3 of 3 replays",
		"-story " + file:     "fails in 0 of 1 replays",
		"-story " + file + " -mutant visible -shrink=1m": "bug.replay, shrunk from 3 to 2 steps",
	} {
		synctest.Test(t, func(t *testing.T) {
			s, output := fakeSimulator(t, args)
			if failed, err := s.replay(t.Context()); failed == strings.Contains(want, "0 of") || err != nil {
				t.Errorf("%s: got %v, %v", args, failed, err)
			}
			expectText(t, output.String(), want)
		})
	}
}

func TestFailureThatNeverRepeatsFindsNoMutant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, output := fakeSimulator(t, "mutants -first 5 -parallel 1 -limit 5s")
		s.play = func(ctx context.Context, request runner.Request) (runner.Outcome, error) {
			if request.Story != "" {
				request.Mutant = ""
			}
			return fakePlay(ctx, request)
		}
		if failed, err := s.findMutants(t.Context(), []mutants.Mutant{{Name: "visible"}}); !failed || err != nil {
			t.Errorf("failed is %v and the error is %v, want true and none", failed, err)
		}
		expectText(t, output.String(), "visible: seed 5 fails, but not reliably", "found 0 of 1 mutants")
	})
}

func TestMutantsCountOnlyTheirOwnFailures(t *testing.T) {
	for args, wantFailed := range map[string]bool{"": true, "-need 1": false, "-need 2": true, "visible -need 1 invisible": true} {
		synctest.Test(t, func(t *testing.T) {
			s, output := fakeSimulator(t, "mutants -first 1 -parallel 1 -limit 22s "+args)
			failed, err := s.findMutants(t.Context(), []mutants.Mutant{{Name: "visible", Theme: "disks"}, {Name: "invisible"}})
			if failed != wantFailed || err != nil {
				t.Errorf("%q: got %v, %v", args, failed, err)
			}
			expectText(t, output.String(), "visible volumes 5 6s 3 of 3 1", "invisible not found 20 22s - 2", "found 1 of 2 mutants", "-mutant visible -story")
			expectFile(t, filepath.Join(s.outDir, "visible-disks-seed-5.story"), "+3s move")
		})
	}
}

func TestInvalidArguments(t *testing.T) {
	for args, want := range map[string]string{
		"replay":               "unexpected argument",
		"-limit 1m":            "not defined",
		"build":                "use -o FILE",
		"-parallel 0":          "at least 1",
		"-seeds -1":            "must not be negative",
		"-story a -seed 1":     "cannot be combined",
		"-seed 1 -for 1m":      "cannot be combined",
		"-trace":               "need -seed or -story",
		"-print":               "needs -seed",
		"crashes no-such-name": "internal/test/simulation/areas/crashes/points/stories",
		"crashes -shrink 1m":   "not defined",
		"mutants no-such-name": "internal/test/simulation/mutants/testdata",
	} {
		var stderr strings.Builder
		if code := run(t.Context(), strings.Fields(args), io.Discard, &stderr); code != exitError {
			t.Errorf("%s: exit code %d", args, code)
		}
		expectText(t, stderr.String(), want)
	}
}
