package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

// progressInterval is the least time between two progress lines of a long run.
const progressInterval = time.Minute

// playSeeds plays consecutive seeds, reports each failure, and ends with a summary.
func (s simulator) playSeeds(ctx context.Context) (bool, error) {
	fmt.Fprintf(s.stdout, "first seed: %d\n", s.first)
	start := time.Now()
	// The mutex protects totals, lastProgress and the output.
	var mu sync.Mutex
	var totals summary
	lastProgress := start

	more := func(started int) bool {
		mu.Lock()
		defer mu.Unlock()
		enoughSeeds := s.seeds > 0 && started >= s.seeds
		enoughTime := s.duration > 0 && time.Since(start) >= s.duration
		enoughFailures := s.stopAfter > 0 && totals.failed >= s.stopAfter
		return !enoughSeeds && !enoughTime && !enoughFailures
	}
	record := func(seed uint64, outcome runner.Outcome) {
		mu.Lock()
		defer mu.Unlock()
		totals.add(seed, outcome)
		if len(outcome.Violations) > 0 {
			fmt.Fprintf(s.stdout, "FAIL seed %d: %s\n", seed, headline(outcome.Violations))
		}
		if time.Since(lastProgress) >= progressInterval {
			lastProgress = time.Now()
			fmt.Fprintf(s.stdout, "after %s: %d seeds, %d failed\n", time.Since(start).Round(time.Second), totals.runs, totals.failed)
		}
	}
	err := inParallel(ctx, s.parallel, more, func(ctx context.Context, index int) error {
		request := runner.Request{Seed: s.first + uint64(index), Theme: s.theme, Log: s.log, Mutant: s.mutant}
		outcome, err := s.play(ctx, request)
		if err != nil {
			return err
		}
		record(request.Seed, outcome)
		if len(outcome.Violations) == 0 {
			return nil
		}
		report, err := s.investigate(ctx, newFailure(request, outcome, outcome.Violations[0].Checker))
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprint(s.stdout, report)
		return err
	})
	if s.reached {
		totals.printReached(s.stdout)
	}
	totals.print(s.stdout, time.Since(start))
	return totals.failed > 0, err
}

// inParallel calls work with the indexes 0, 1, 2 and so on, for as long as more allows the next index. The first
// error cancels the other calls, and is returned.
func inParallel(ctx context.Context, workers int, more func(index int) bool, work func(ctx context.Context, index int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var started atomic.Int64
	var group sync.WaitGroup
	for range workers {
		group.Go(func() {
			for ctx.Err() == nil {
				index := int(started.Add(1) - 1)
				if !more(index) {
					return
				}
				if err := work(ctx, index); err != nil {
					cancel(err)
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}
