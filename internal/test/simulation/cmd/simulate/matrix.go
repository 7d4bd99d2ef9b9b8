package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/known"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/matrix"
	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

// The verdicts of a cell.
const (
	cellPassed  = "ok"
	cellRefused = "refused"
	cellKnown   = "known"
	cellFailed  = "FAIL"
)

// matrixPlan has the cells to play, and the failures to expect.
type matrixPlan struct {
	cells    []matrix.Cell
	failures known.List
}

func planMatrix(opts options) (matrixPlan, error) {
	if opts.command != commandMatrix {
		return matrixPlan{}, nil
	}
	failures, err := known.Load()
	if err != nil {
		return matrixPlan{}, err
	}
	cells, err := matrix.Select(matrix.Cells(failures), opts.names)
	return matrixPlan{cells: cells, failures: failures}, err
}

// playMatrix prints a line for each cell as soon as the cell has ended, and then a summary.
func (s simulator) playMatrix(ctx context.Context, plan matrixPlan) (failed bool, err error) {
	// The mutex protects the results and the output.
	var mu sync.Mutex
	byVerdict := map[string][]string{}
	var cpu time.Duration
	more := func(index int) bool { return index < len(plan.cells) }
	err = inParallel(ctx, s.parallel, more, func(ctx context.Context, index int) error {
		cell := plan.cells[index]
		cell.Story.Seed = cmp.Or(s.first, cell.Story.Seed)
		request := runner.Request{Story: cell.Story.String(), Log: s.log, Mutant: s.mutant}
		outcome, err := s.play(ctx, request)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		verdict, detail := plan.evaluate(cell, outcome)
		byVerdict[verdict] = append(byVerdict[verdict], cell.Name())
		cpu += outcome.CPU
		if s.trace {
			fmt.Fprint(s.stdout, traceText(outcome))
		}
		fmt.Fprintln(s.stdout, strings.TrimSpace(fmt.Sprintf("%-7s  %-36s %s", verdict, cell.Name(), detail)))
		if verdict != cellFailed || len(outcome.Violations) == 0 {
			return nil
		}
		report, err := s.investigate(ctx, failure{name: cell.Operation + "." + cell.Setting, request: request, outcome: outcome})
		fmt.Fprint(s.stdout, report)
		return err
	})
	fmt.Fprintf(s.stdout, "\n%d cells: %d passed, %d accepted refusals, %d known failures, %d failed (%s of CPU time)\n", len(plan.cells),
		len(byVerdict[cellPassed]), len(byVerdict[cellRefused]), len(byVerdict[cellKnown]), len(byVerdict[cellFailed]), cpu.Round(time.Second))
	failed = len(byVerdict[cellFailed]) > 0
	if failed {
		fmt.Fprintln(s.stdout, "failed:", strings.Join(byVerdict[cellFailed], " "))
	}
	return failed, err
}

func (p matrixPlan) evaluate(cell matrix.Cell, outcome runner.Outcome) (verdict, detail string) {
	if err := cell.Check(outcome.Result, p.failures); err != nil {
		return cellFailed, err.Error()
	}
	if failure, isKnown := p.failures[matrix.KnownPrefix+cell.Name()]; isKnown {
		return cellKnown, failure.Reason
	}
	if reason := outcome.Values[matrix.RefusedValue]; reason != "" {
		return cellRefused, reason
	}
	return cellPassed, ""
}
