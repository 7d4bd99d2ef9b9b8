package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/internal/test/simulation/runner"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// replay plays one seed or story as often as asked. It shows the first replay that fails, or else the last replay.
func (s simulator) replay(ctx context.Context) (bool, error) {
	request, err := s.replayRequest()
	if err != nil {
		return false, err
	}
	var mu sync.Mutex
	var totals summary
	var shown runner.Outcome
	more := func(index int) bool { return index < s.replays }
	err = inParallel(ctx, s.parallel, more, func(ctx context.Context, _ int) error {
		outcome, err := s.play(ctx, request)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if totals.failed == 0 {
			shown = outcome
		}
		totals.add(request.Seed, outcome)
		return nil
	})
	if totals.runs == 0 {
		return false, err
	}

	if s.trace {
		fmt.Fprint(s.stdout, traceText(shown))
	}
	if s.reached {
		totals.printReached(s.stdout)
	}
	fmt.Fprint(s.stdout, violationsText(shown.Violations))
	fmt.Fprintf(s.stdout, "the story %s\n", story.Rate{Failed: totals.failed, Replays: totals.runs})
	totals.printCost(s.stdout, "replay")
	if totals.failed == 0 || err != nil {
		return totals.failed > 0, err
	}
	f := newFailure(request, shown, shown.Violations[0].Checker)
	if s.storyFile != "" {
		// The suffix keeps the saved story from overwriting the file that was played.
		f.name = strings.TrimSuffix(filepath.Base(s.storyFile), ".story") + ".replay"
	}
	report, err := s.investigate(ctx, f)
	fmt.Fprint(s.stdout, report)
	return true, err
}

func (s simulator) replayRequest() (runner.Request, error) {
	request := runner.Request{Seed: s.seed, Theme: s.theme, Log: s.log, Mutant: s.mutant}
	if s.storyFile == "" {
		return request, nil
	}
	text, err := os.ReadFile(s.storyFile)
	if err != nil {
		return request, err
	}
	request.Story = string(text)
	if _, err := story.Parse(request.Story); err != nil {
		return request, fmt.Errorf("%s: %w", s.storyFile, err)
	}
	return request, nil
}
