package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/mutants"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// controlReplays is how often a failing story is replayed without the mutant, and then with the mutant. One replay
// would credit too many flaky failures of shoal itself to the mutant.
const controlReplays = 3

// selectMutants returns the mutants that the command will switch on.
func selectMutants(opts options) ([]mutants.Mutant, error) {
	if opts.mutant != "" {
		return []mutants.Mutant{{Name: opts.mutant}}, nil
	}
	if opts.command != commandMutants {
		return nil, nil
	}
	_, all, err := loadMutants()
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errors.New("there are no mutants in internal/test/simulation/mutants/testdata")
	}
	if len(opts.names) == 0 {
		return all, nil
	}
	var selected []mutants.Mutant
	for _, name := range opts.names {
		i := slices.IndexFunc(all, func(mutant mutants.Mutant) bool { return mutant.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no mutant %s: see internal/test/simulation/mutants/testdata", name)
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

// search is the result of playing seeds with one mutant.
type search struct {
	// found is nil if the simulation did not find the mutant.
	found *failure
	// rate says how often the found story fails again with the mutant.
	rate  story.Rate
	seeds int
	// unrelated counts the seeds that also fail without the mutant, or that do not fail again with it.
	unrelated int
	elapsed   time.Duration
}

// findMutants searches for one mutant after the other, and prints a table.
func (s simulator) findMutants(ctx context.Context, selected []mutants.Mutant) (bool, error) {
	fmt.Fprintf(s.stdout, "first seed: %d\n", s.first)
	rows := "MUTANT\tFOUND BY\tSEEDS\tTIME\tFAILS AGAIN\tUNRELATED FAILURES\n"
	found := 0
	var err error
	for _, mutant := range selected {
		var result search
		if result, err = s.searchAndReport(ctx, mutant); err != nil {
			break
		}
		checker, again := "not found", "-"
		if result.found != nil {
			found++
			checker = result.found.checker
			again = fmt.Sprintf("%d of %d", result.rate.Failed, result.rate.Replays)
		}
		rows += fmt.Sprintf("%s\t%s\t%d\t%s\t%s\t%d\n", mutant.Name, checker, result.seeds, result.elapsed.Round(time.Second), again, result.unrelated)
	}
	table := newTable(s.stdout)
	fmt.Fprint(table, "\n"+rows)
	table.Flush()

	need := s.need
	if need == 0 || len(s.names) > 0 {
		need = len(selected)
	}
	fmt.Fprintf(s.stdout, "found %d of %d mutants, %d are required\n", found, len(selected), need)
	return err == nil && found < need, err
}

func (s simulator) searchAndReport(ctx context.Context, mutant mutants.Mutant) (search, error) {
	result, err := s.searchMutant(ctx, mutant)
	if err != nil {
		return result, err
	}
	if result.found == nil {
		fmt.Fprintf(s.stdout, "%s: not found in %d seeds\n", mutant.Name, result.seeds)
		return result, nil
	}
	f := *result.found
	violation, _ := f.outcome.Find(f.checker)
	fmt.Fprintf(s.stdout, "%s: found by seed %d: %s\n", mutant.Name, f.request.Seed, firstLine(violation.String()))
	report, err := s.investigate(ctx, f)
	fmt.Fprint(s.stdout, report)
	return result, err
}

// searchMutant plays seeds until one fails because of the mutant, or the time limit has passed.
func (s simulator) searchMutant(ctx context.Context, mutant mutants.Mutant) (search, error) {
	start := time.Now()
	errFound := errors.New("the mutant was found")
	var mu sync.Mutex
	var result search
	more := func(int) bool { return time.Since(start) < s.limit }
	err := inParallel(ctx, s.parallel, more, func(ctx context.Context, index int) error {
		request := runner.Request{Seed: s.first + uint64(index), Theme: cmp.Or(s.theme, mutant.Theme), Mutant: mutant.Name}
		outcome, err := s.play(ctx, request)
		elapsed := time.Since(start)
		if err != nil || elapsed > s.limit {
			return err
		}
		caused, err := s.causedByMutant(ctx, outcome)
		var rate story.Rate
		if err == nil && len(caused) > 0 {
			rate, err = s.failsAgain(ctx, runner.Request{Story: outcome.Story, Mutant: mutant.Name}, caused[0])
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil || result.found != nil {
			return err
		}
		result.seeds++
		// A failure that never repeats may be a rare one of shoal itself.
		if rate.Failed > 0 {
			result.found = new(newFailure(request, outcome, caused[0]))
			result.rate = rate
			result.elapsed = elapsed
			return errFound
		}
		if len(outcome.Violations) > 0 {
			result.unrelated++
			fmt.Fprintf(s.stdout, "%s: seed %d fails, but not reliably because of the mutant: %s\n", mutant.Name, request.Seed, headline(outcome.Violations))
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return result, nil
	}
	result.elapsed = time.Since(start)
	return result, err
}

// causedByMutant returns the checkers that failed in the outcome, but never fail in replays without the mutant.
func (s simulator) causedByMutant(ctx context.Context, outcome runner.Outcome) ([]string, error) {
	caused := checkers(outcome.Violations)
	for i := 0; i < controlReplays && len(caused) > 0; i++ {
		control, err := s.play(ctx, runner.Request{Story: outcome.Story})
		if err != nil {
			return nil, err
		}
		// A replay that ends without a result says nothing about the other checkers.
		if slices.ContainsFunc(checkers(control.Violations), endsEarly) {
			return nil, nil
		}
		caused = slices.DeleteFunc(caused, func(checker string) bool {
			_, alsoFails := control.Find(checker)
			return alsoFails
		})
	}
	return caused, nil
}

// failsAgain replays a story, and counts how often a checker fails.
func (s simulator) failsAgain(ctx context.Context, request runner.Request, checker string) (story.Rate, error) {
	var rate story.Rate
	for range controlReplays {
		outcome, err := s.play(ctx, request)
		if err != nil {
			return rate, err
		}
		rate.Replays++
		if _, fails := outcome.Find(checker); fails {
			rate.Failed++
		}
	}
	return rate, nil
}

func endsEarly(checker string) bool {
	return checker == runner.Crash || checker == runner.Hang || checker == runner.Exit
}
