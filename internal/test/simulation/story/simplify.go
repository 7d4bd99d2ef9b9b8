package story

import (
	"slices"
	"time"
)

// simplify changes a story one piece at a time, and keeps each change that accept allows. The changes that help a
// reader most come first, because the time may run out. The first step is never changed.
func simplify(story Story, accept func(Story) bool) Story {
	s := simplifier{best: story, accept: accept}
	for size := (len(story.Steps) - 1) / 2; size > 1; size = min(size, len(s.best.Steps)-1) / 2 {
		s.removeChunks(size)
	}
	s.removeSingleSteps()
	before := s.changes
	s.makeSequential()
	s.shortenWaits()
	if s.changes > before {
		s.removeSingleSteps()
	}
	return s.best
}

type simplifier struct {
	best    Story
	accept  func(Story) bool
	changes int
}

// try makes the steps the best story if they are accepted.
func (s *simplifier) try(steps []Step) bool {
	candidate := Story{Seed: s.best.Seed, Steps: steps}
	if !s.accept(candidate) {
		return false
	}
	s.best = candidate
	s.changes++
	return true
}

// removeChunks goes from the end to the start, because later steps depend on earlier steps.
func (s *simplifier) removeChunks(size int) {
	for end := len(s.best.Steps); end > 1; end -= size {
		s.try(without(s.best.Steps, max(1, end-size), end))
	}
}

// removeSingleSteps repeats until no step can be removed, because one removal can make another possible.
func (s *simplifier) removeSingleSteps() {
	for {
		before := s.changes
		s.removeChunks(1)
		if s.changes == before {
			return
		}
	}
}

// without returns a copy without steps[start:end]. The next step inherits their waits, because many failures
// need time to pass, whatever happens during that time.
func without(steps []Step, start, end int) []Step {
	rest := slices.Concat(steps[:start], steps[end:])
	if start < len(rest) {
		for _, removed := range steps[start:end] {
			rest[start].Wait += removed.Wait
		}
	}
	return rest
}

func (s *simplifier) makeSequential() {
	for i := 1; i < len(s.best.Steps); i++ {
		if s.best.Steps[i].Background {
			steps := slices.Clone(s.best.Steps)
			steps[i].Background = false
			s.try(steps)
		}
	}
}

func (s *simplifier) shortenWaits() {
	for i := 1; i < len(s.best.Steps); i++ {
		for _, wait := range simplerWaits(s.best.Steps[i].Wait) {
			steps := slices.Clone(s.best.Steps)
			steps[i].Wait = wait
			if s.try(steps) {
				break
			}
		}
	}
}

// simplerWaits returns round durations that are shorter than wait, the shortest first.
func simplerWaits(wait time.Duration) []time.Duration {
	waits := []time.Duration{0, time.Second, 10 * time.Second, time.Minute, wait.Truncate(time.Second)}
	waits = slices.DeleteFunc(waits, func(simpler time.Duration) bool { return simpler >= wait })
	slices.Sort(waits)
	return slices.Compact(waits)
}
