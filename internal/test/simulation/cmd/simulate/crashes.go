package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/crashes/points"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// crashResult adds up the stories of one operation.
type crashResult struct {
	// commits is the number of commits without a crash. It is 0 if the operation fails without a crash.
	commits int
	// crashes can be less than commits, because the leader may group the same changes into fewer commits in another run.
	crashes int
	// repaired counts the crashes after which the operator's command failed.
	repaired int
	failed   int
	cpu      time.Duration
}

// playCrashPoints plays all crash points of one operation after the other, and prints a table.
func (s simulator) playCrashPoints(ctx context.Context, operations []points.Operation) (failed bool, err error) {
	fmt.Fprintf(s.stdout, "seed: %d\n", s.first)
	rows := "OPERATION\tCOMMITS\tCRASHES\tCOMMAND FAILED\tFAILED\tCPU\n"
	var crashes, failures int
	for _, operation := range operations {
		operation.Story.Seed = s.first
		var result crashResult
		result, err = s.playOperation(ctx, operation)
		crashes += result.crashes
		failures += result.failed
		if err != nil {
			break
		}
		fmt.Fprintf(s.stdout, "%s: %d crashes, %d failed\n", operation.Name, result.crashes, result.failed)
		rows += fmt.Sprintf("%s\t%d\t%d\t%d\t%d\t%s\n",
			operation.Name, result.commits, result.crashes, result.repaired, result.failed, result.cpu.Round(time.Second))
	}
	table := newTable(s.stdout)
	fmt.Fprint(table, "\n"+rows)
	table.Flush()
	fmt.Fprintf(s.stdout, "%d crashes, %d stories failed\n", crashes, failures)
	return failures > 0, err
}

// playOperation plays an operation without a crash, and then with a crash after each of its commits.
func (s simulator) playOperation(ctx context.Context, operation points.Operation) (crashResult, error) {
	// The mutex protects result and the output.
	var mu sync.Mutex
	var result crashResult
	play := func(ctx context.Context, name string, played story.Story) (runner.Outcome, error) {
		request := runner.Request{Story: played.String(), Log: s.log, Mutant: s.mutant}
		outcome, err := s.play(ctx, request)
		if err != nil {
			return outcome, err
		}
		mu.Lock()
		defer mu.Unlock()
		result.add(outcome)
		if len(outcome.Violations) == 0 {
			return outcome, nil
		}
		report, err := s.investigate(ctx, failure{name: name, request: request, outcome: outcome, checker: outcome.Violations[0].Checker})
		fmt.Fprintf(s.stdout, "FAIL %s: %s\n%s", name, headline(outcome.Violations), report)
		return outcome, err
	}

	outcome, err := play(ctx, operation.Name+"-without-crash", operation.Story)
	if err != nil || result.failed > 0 {
		return result, err
	}
	baseline, err := points.BaselineOf(outcome.Result)
	if err != nil {
		return result, fmt.Errorf("%s: %w", operation.Name, err)
	}
	result.commits = baseline.Commits
	more := func(index int) bool { return index < baseline.Commits }
	err = inParallel(ctx, s.parallel, more, func(ctx context.Context, index int) error {
		_, err := play(ctx, fmt.Sprintf("%s-commit-%d", operation.Name, index+1), operation.Point(index+1, s.downtime, baseline))
		return err
	})
	return result, err
}

func (r *crashResult) add(outcome runner.Outcome) {
	r.cpu += outcome.CPU
	if outcome.Values[points.CrashedValue] != "" {
		r.crashes++
	}
	if outcome.Values[points.RepairedValue] != "" {
		r.repaired++
	}
	if len(outcome.Violations) > 0 {
		r.failed++
	}
}
