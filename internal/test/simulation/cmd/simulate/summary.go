package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
)

// exampleSeeds is how many failing seeds the summary lists for each checker.
const exampleSeeds = 5

// summary adds up outcomes in the order in which they arrive.
type summary struct {
	runs         int
	failed       int
	sinceFailure int
	simulated    time.Duration
	cpu          time.Duration
	maxCPU       time.Duration
	// failedSeeds lists the failing seeds by checker.
	failedSeeds map[string][]uint64
	reached     map[string]int
}

func (s *summary) add(seed uint64, outcome runner.Outcome) {
	if s.runs == 0 {
		s.failedSeeds = map[string][]uint64{}
		s.reached = map[string]int{}
	}
	s.runs++
	s.sinceFailure++
	s.simulated += outcome.Simulated
	s.cpu += outcome.CPU
	s.maxCPU = max(s.maxCPU, outcome.CPU)
	for name, count := range outcome.Reached {
		s.reached[name] += count
	}
	if len(outcome.Violations) > 0 {
		s.failed++
		s.sinceFailure = 0
	}
	for _, checker := range checkers(outcome.Violations) {
		s.failedSeeds[checker] = append(s.failedSeeds[checker], seed)
	}
}

func (s *summary) print(out io.Writer, elapsed time.Duration) {
	if s.failed > 0 {
		table := newTable(out)
		fmt.Fprintln(table, "\nCHECKER\tFAILED\tSEEDS")
		for _, checker := range slices.Sorted(maps.Keys(s.failedSeeds)) {
			seeds := s.failedSeeds[checker]
			examples := strings.Trim(fmt.Sprint(seeds[:min(len(seeds), exampleSeeds)]), "[]")
			if len(seeds) > exampleSeeds {
				examples += " ..."
			}
			fmt.Fprintf(table, "%s\t%d\t%s\n", checker, len(seeds), examples)
		}
		table.Flush()
	}
	fmt.Fprintf(out, "%d seeds in %s, %d failed, the last %d without a failure\n", s.runs, elapsed.Round(time.Second), s.failed, s.sinceFailure)
	s.printCost(out, "seed")
}

func (s *summary) printCost(out io.Writer, unit string) {
	if s.runs > 0 {
		fmt.Fprintf(out, "%s simulated, %.2fs CPU per %s (at most %.2fs)\n",
			s.simulated.Round(time.Second), s.cpu.Seconds()/float64(s.runs), unit, s.maxCPU.Seconds())
	}
}

func (s *summary) printReached(out io.Writer) {
	for _, name := range slices.Sorted(maps.Keys(s.reached)) {
		fmt.Fprintf(out, "%9d  %s\n", s.reached[name], name)
	}
}

func newTable(out io.Writer) *tabwriter.Writer {
	return tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
}
