package story

import (
	"context"
	"fmt"
	"math"
	"time"
)

const (
	// A story that fails in its first quickReplays replays is assumed to fail every time. Any other story is
	// replayed fullReplays times to estimate how often it fails.
	quickReplays = 4
	fullReplays  = 10
	// missChance is the accepted probability of rejecting a candidate that fails as often as the original story.
	missChance = 0.1
)

// Rate says how often a story failed.
type Rate struct {
	Failed  int
	Replays int
}

func (r Rate) String() string {
	return fmt.Sprintf("fails in %d of %d replays", r.Failed, r.Replays)
}

func (r Rate) always() bool {
	return r.Failed == r.Replays
}

// attempts returns how many replays it takes to see a failure with a probability of 1 - missChance.
func (r Rate) attempts() int {
	if r.always() {
		return 1
	}
	passChance := 1 - float64(r.Failed)/float64(r.Replays)
	return min(fullReplays, int(math.Ceil(math.Log(missChance)/math.Log(passChance))))
}

// worseThan reports whether a story is clearly harder to reproduce than the original story. The estimates come
// from few replays, so a small difference between two unreliable stories does not count.
func (r Rate) worseThan(original Rate) bool {
	if original.always() {
		return !r.always()
	}
	return 2*r.Failed*original.Replays < original.Failed*r.Replays
}

// Shrink returns a shorter and simpler story that still fails, and how often that story fails. The function fails
// plays a story once and reports whether it showed the failure in question. Its answer may differ between calls,
// because a story does not determine how goroutines are scheduled.
//
// Shrink returns when it finds nothing more to simplify, when ctx is canceled, or at most two replays after the
// budget is used up. It returns the original story if the failure cannot be reproduced.
func Shrink(ctx context.Context, original Story, budget time.Duration, fails func(Story) bool) (Story, Rate) {
	start := time.Now()
	s := shrinker{
		fails: fails,
		// The last fifth of the budget is reserved for measuring the result.
		maySearch:  func() bool { return ctx.Err() == nil && time.Since(start) < budget-budget/5 },
		mayMeasure: func() bool { return ctx.Err() == nil && time.Since(start) < budget },
	}
	rate := s.measure(original, quickReplays)
	if rate.Failed == 0 || !s.maySearch() {
		return original, rate
	}

	// The first search accepts a candidate as soon as it fails once, which takes the fewest replays.
	quick := simplify(original, func(candidate Story) bool { return s.failsWithin(candidate, rate.attempts()) })
	quickRate := s.measure(quick, fullReplays)
	if !quickRate.worseThan(rate) {
		return quick, quickRate
	}

	// Either the search removed something that made the failure reliable, or the first estimate was too high.
	rate = s.extend(original, rate, fullReplays)
	if !quickRate.worseThan(rate) {
		return quick, quickRate
	}
	careful := simplify(original, func(candidate Story) bool {
		return s.failsWithin(candidate, rate.attempts()) && !s.measure(candidate, fullReplays).worseThan(rate)
	})
	if !s.maySearch() && quickRate.Failed > 0 {
		return quick, quickRate
	}
	return careful, s.measure(careful, fullReplays)
}

type shrinker struct {
	fails      func(Story) bool
	maySearch  func() bool
	mayMeasure func() bool
}

func (s shrinker) failsWithin(candidate Story, attempts int) bool {
	for range attempts {
		if s.maySearch() && s.fails(candidate) {
			return true
		}
	}
	return false
}

// measure estimates how often a story fails, from at least one replay. It stops early if the first replays all fail.
func (s shrinker) measure(story Story, first int) Rate {
	rate := Rate{Replays: 1}
	if s.fails(story) {
		rate.Failed++
	}
	rate = s.extend(story, rate, first)
	if rate.always() {
		return rate
	}
	return s.extend(story, rate, fullReplays)
}

// extend improves an estimate until it is based on the given number of replays.
func (s shrinker) extend(story Story, rate Rate, replays int) Rate {
	for rate.Replays < replays && s.mayMeasure() {
		rate.Replays++
		if s.fails(story) {
			rate.Failed++
		}
	}
	return rate
}
